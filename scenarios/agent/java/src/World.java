package kafkatrial.agent;

import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.function.Consumer;

/** The link to the simulated world. Reports and orders are lines, with tabs between their parts. */
final class World {
    private static final String DEVICE = "/dev/agent";

    private static OutputStream reports;

    private World() {
    }

    static void connect() throws IOException {
        connect(new FileOutputStream(DEVICE));
    }

    static void connect(OutputStream stream) {
        reports = stream;
    }

    /** Uses a single write, which the world gets in order with the changes of the disk. */
    static void report(String kind, Object... parts) {
        StringBuilder line = new StringBuilder(kind);
        for (Object part : parts) {
            line.append('\t').append(String.valueOf(part).replace('\t', ' ').replace('\n', ' '));
        }

        try {
            reports.write(line.append('\n').toString().getBytes(StandardCharsets.UTF_8));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Never returns. */
    static void readOrders(Consumer<String> apply) {
        try (BufferedReader in = new BufferedReader(new InputStreamReader(new FileInputStream(DEVICE), StandardCharsets.UTF_8))) {
            in.lines().forEach(apply);
        } catch (IOException | RuntimeException error) {
            report("broken", "the reader of orders", error);
        }
    }
}
