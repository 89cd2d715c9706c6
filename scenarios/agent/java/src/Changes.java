package kafkatrial.agent;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.FileSystems;
import java.nio.file.FileVisitOption;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.ClassRemapper;
import org.objectweb.asm.commons.Remapper;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.MethodNode;

/** Prints the methods of Kafka whose code is new in the second of two class paths. It runs outside the simulated world. */
public final class Changes {
    /** Compilers number lambdas, so one more of them renames all later ones. */
    private static final Remapper WITHOUT_NUMBERS = new Remapper(Opcodes.ASM9) {
        @Override
        public String mapMethodName(String owner, String name, String descriptor) {
            return name.indexOf('$') < 0 ? name : name.replaceAll("\\$\\d+", "");
        }
    };

    private Changes() {
    }

    public static void main(String[] classPaths) throws IOException {
        Map<String, Path> before = classes(classPaths[0]);
        for (Map.Entry<String, Path> after : classes(classPaths[1]).entrySet()) {
            Path old = before.get(after.getKey());
            between(old == null ? null : Files.readAllBytes(old), Files.readAllBytes(after.getValue())).forEach(System.out::println);
        }
    }

    /** As in Java, the first copy of a class counts. */
    private static Map<String, Path> classes(String classPath) throws IOException {
        Map<String, Path> classes = new TreeMap<>();
        for (String entry : classPath.split(":")) {
            Path place = Paths.get(entry);
            Path root = Files.isDirectory(place) ? place : FileSystems.newFileSystem(place, (ClassLoader) null).getPath("/");
            try (Stream<Path> files = Files.walk(root, FileVisitOption.FOLLOW_LINKS)) {
                files.forEach(file -> classes.putIfAbsent(root.relativize(file).toString(), file));
            }
        }
        classes.keySet().removeIf(name -> !name.endsWith(".class") || !Agent.isOfKafka(name));
        return classes;
    }

    /** Compares two copies of a class. The first is null if the class is new. */
    static Set<String> between(byte[] before, byte[] after) {
        Set<String> changed = new TreeSet<>();
        if (Arrays.equals(before, after)) {
            return changed;
        }

        Set<ByteBuffer> known = new HashSet<>();
        if (before != null) {
            read(before).methods.forEach(method -> known.add(codeOf(method)));
        }
        ClassNode type = read(after);
        for (MethodNode method : type.methods) {
            boolean hasOwnCode = method.instructions.size() > 0 && (method.access & Opcodes.ACC_BRIDGE) == 0;
            if (hasOwnCode && !known.contains(codeOf(method))) {
                changed.add(nameOf(type, method));
            }
        }
        return changed;
    }

    private static ClassNode read(byte[] bytes) {
        ClassNode type = new ClassNode();
        new ClassReader(bytes).accept(type, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
        return type;
    }

    /** The method alone in a class, so that the constants of its neighbors make no difference. */
    private static ByteBuffer codeOf(MethodNode method) {
        ClassWriter writer = new ClassWriter(0);
        writer.visit(Opcodes.V1_8, 0, "Alone", null, null, null);
        method.accept(new ClassRemapper(writer, WITHOUT_NUMBERS));
        return ByteBuffer.wrap(writer.toByteArray());
    }

    /** For example: kafka.cluster.Partition.truncateTo(long, boolean). */
    static String nameOf(ClassNode type, MethodNode method) {
        Stream<String> arguments = Stream.of(Type.getArgumentTypes(method.desc)).map(Type::getClassName);
        return type.name.replace('/', '.') + "." + method.name + arguments.collect(Collectors.joining(", ", "(", ")"));
    }
}
