//! Loads programs: scripts with `#!`, ELF files and their interpreters.

use super::Kernel;
use super::shortcuts::{FIRST_MAPPING, Shortcuts};
use super::state::{HEAP_START, NO_RESULT, STACK_SIZE, STACK_TOP, Thread, Wait};
use super::tree::Source;
use crate::abi::{
    Answer, E2BIG, ELOOP, ENAMETOOLONG, ENOEXEC, Errno, FLAGS, MAP_ANONYMOUS, MAP_FIXED, MAP_NORESERVE, MAP_PRIVATE,
    PAGE, PROT_EXEC, PROT_READ, PROT_WRITE, RIP, RSP, SIGSEGV, USER, page_up,
};
use crate::real::{VDSO, memory};
use alloc::vec;
use alloc::vec::Vec;

const MAX_ARGUMENT_BYTES: usize = 2 << 20;
const MAX_NESTED_SCRIPTS: usize = 4;
const LOAD: u32 = 1;
const INTERPRETER: u32 = 3;
const HEADER_SIZE: u64 = 56;
const ANONYMOUS: u64 = MAP_PRIVATE | MAP_ANONYMOUS;

/// An error, and the file that caused it.
pub(super) type Refusal = (Errno, Vec<u8>);

struct Segment {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    file_size: u64,
    memory_size: u64,
}

struct Elf {
    source: Source,
    path: Vec<u8>,
    is_movable: bool,
    entry: u64,
    headers_offset: u64,
    segments: Vec<Segment>,
}

enum Executable {
    Elf(Elf),
    /// The interpreter, and its argument if it has one.
    Script(Vec<Vec<u8>>),
}

/// A little-endian number.
pub(super) fn field(bytes: &[u8], at: usize, size: usize) -> u64 {
    bytes[at..at + size].iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte))
}

/// Like Linux, keeps a carriage return at the end of the line.
fn interpreter_line(line: &[u8]) -> Answer<Vec<Vec<u8>>> {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let trim = |text: &[u8]| {
        let (first, last) =
            (text.iter().position(|byte| !is_blank(byte))?, text.iter().rposition(|byte| !is_blank(byte))?);
        Some(text[first..=last].to_vec())
    };
    let line = line.split(|byte| matches!(byte, b'\n' | 0)).next().and_then(trim).ok_or(ENOEXEC)?;
    Ok(line.splitn(2, is_blank).filter_map(trim).collect())
}

fn strings(mut list: u64) -> Answer<Vec<Vec<u8>>> {
    let (mut all, mut size) = (Vec::new(), 0);
    while let Some([address @ (1..)]) = memory::optional_words(list)? {
        let text =
            memory::text(address, 128 << 10).map_err(|errno| if errno == ENAMETOOLONG { E2BIG } else { errno })?;
        (size, list) = (size + text.len() + 9, list + 8);
        if size > MAX_ARGUMENT_BYTES {
            return Err(E2BIG);
        }
        all.push(text);
    }
    Ok(all)
}

impl Kernel {
    pub(super) fn execve(&mut self, path: u64, arguments: u64, variables: u64) -> Answer {
        let (path, arguments, variables) = (memory::text(path, 4096)?, strings(arguments)?, strings(variables)?);
        self.execute(&path, arguments, &variables).map_err(|(errno, _)| errno)?;
        Err(NO_RESULT)
    }

    /// Replaces the program of the current process.
    pub(super) fn execute(
        &mut self,
        path: &[u8],
        mut arguments: Vec<Vec<u8>>,
        variables: &[Vec<u8>],
    ) -> Result<(), Refusal> {
        let mut file = path.to_vec();
        for _ in 0..=MAX_NESTED_SCRIPTS {
            match self.inspect(&file)? {
                Executable::Script(head) => {
                    let script = core::mem::replace(&mut file, head[0].clone());
                    arguments.splice(..arguments.len().min(1), head.into_iter().chain([script]));
                }
                Executable::Elf(program) => {
                    let interpreter = self.interpreter_of(&program).inspect_err(|_| self.tree.close(program.source))?;
                    self.forget_program(path, &program);
                    let loaded = self.load(&program, interpreter.as_ref(), path, &arguments, variables);
                    [Some(program), interpreter].into_iter().flatten().for_each(|elf| self.tree.close(elf.source));
                    if loaded.is_err() {
                        let _ = self.exit_process(SIGSEGV.into());
                    }
                    return Ok(());
                }
            }
        }
        Err((ELOOP, file))
    }

    fn inspect(&mut self, file: &[u8]) -> Result<Executable, Refusal> {
        let (source, path) = self.open_executable(file).map_err(|errno| (errno, file.to_vec()))?;
        let executable = self.parse(source, path);
        if !matches!(executable, Ok(Executable::Elf(_))) {
            self.tree.close(source);
        }
        executable.map_err(|errno| (errno, file.to_vec()))
    }

    fn parse(&self, source: Source, path: Vec<u8>) -> Answer<Executable> {
        const X86_64: u64 = 62;
        let head = self.tree.read(source, 0, 256)?;
        if let Some(line) = head.strip_prefix(b"#!") {
            return interpreter_line(line).map(Executable::Script);
        }
        if head.len() < 64
            || !head.starts_with(b"\x7fELF\x02")
            || field(&head, 18, 2) != X86_64
            || !matches!(head[16], 2 | 3)
        {
            return Err(ENOEXEC);
        }
        let headers_offset = field(&head, 32, 8);
        let headers = self.tree.read(source, headers_offset, field(&head, 56, 2) * HEADER_SIZE).or(Err(ENOEXEC))?;
        let segments = headers.chunks_exact(HEADER_SIZE as usize).map(|header| Segment {
            kind: field(header, 0, 4) as u32,
            flags: field(header, 4, 4) as u32,
            offset: field(header, 8, 8),
            address: field(header, 16, 8),
            file_size: field(header, 32, 8),
            memory_size: field(header, 40, 8),
        });
        let segments: Vec<_> = segments.collect();
        if !segments.iter().any(|segment| segment.kind == LOAD) {
            return Err(ENOEXEC);
        }
        Ok(Executable::Elf(Elf {
            source,
            path,
            is_movable: head[16] == 3,
            entry: field(&head, 24, 8),
            headers_offset,
            segments,
        }))
    }

    fn interpreter_of(&mut self, program: &Elf) -> Result<Option<Elf>, Refusal> {
        let Some(segment) = program.segments.iter().find(|segment| segment.kind == INTERPRETER) else {
            return Ok(None);
        };
        let mut path = self.tree.read(program.source, segment.offset, segment.file_size.min(PAGE)).unwrap_or_default();
        path.retain(|byte| *byte != 0);
        match self.inspect(&path)? {
            Executable::Elf(elf) => Ok(Some(elf)),
            Executable::Script(_) => Err((ENOEXEC, path)),
        }
    }

    /// Drops what does not survive an `exec`. The thread takes the id of its process.
    fn forget_program(&mut self, path: &[u8], program: &Elf) {
        self.flush_mappings(|_| true);
        self.close_where(|_, descriptor| descriptor.closes_on_exec);
        memory::unmap_all();
        let process = self.process();
        process.actions.retain(|_, action| action.handler == 1);
        (process.program, process.mappings) = (program.path.clone(), Vec::new());
        (process.heap_end, process.next_mapping) = (HEAP_START, FIRST_MAPPING);
        (process.shortcuts, process.image_end) = (Shortcuts::default(), 0);
        let id = self.process_id();
        let Thread { context, mask, pending, .. } = core::mem::take(self.thread());
        self.remove_thread(self.current);
        self.threads_of(id).into_iter().for_each(|thread| self.remove_thread(thread));
        let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default().iter().copied().take(15).collect();
        self.threads.insert(id, Thread { process: id, context, mask, pending, name, ..Thread::default() });
        self.current = id;
        self.wake_all(&Wait::Vfork(id));
    }

    /// Returns what was added to the file's addresses.
    fn map_elf(&mut self, elf: &Elf) -> Answer {
        const HUGE_PAGE: u64 = 2 << 20;
        let segments = || elf.segments.iter().filter(|segment| segment.kind == LOAD);
        let top = segments().map(|segment| segment.address.saturating_add(segment.memory_size)).max().unwrap_or(0);
        let base = match elf.is_movable {
            true => {
                self.place(0, top.saturating_add(HUGE_PAGE), 0, ANONYMOUS, (u64::MAX, 0))?.next_multiple_of(HUGE_PAGE)
            }
            false => 0,
        };
        let (file, origin) = self.tree.backing(elf.source);
        for segment in segments() {
            let bits = [(4, PROT_READ), (2, PROT_WRITE), (1, PROT_EXEC)].into_iter();
            let protection = bits.filter(|(flag, _)| segment.flags & flag != 0).map(|(_, bit)| bit).sum();
            let (start, skip) = (base + segment.address, segment.address % PAGE);
            memory::map(
                start - skip,
                segment.memory_size.saturating_add(skip),
                protection,
                ANONYMOUS | MAP_FIXED,
                u64::MAX,
                0,
            )?;
            if segment.file_size > 0 {
                let offset = origin.wrapping_add(segment.offset).wrapping_sub(skip);
                memory::map(
                    start - skip,
                    segment.file_size.saturating_add(skip),
                    protection,
                    MAP_PRIVATE | MAP_FIXED,
                    file,
                    offset,
                )?;
                if protection & PROT_EXEC != 0 {
                    self.replace_random_device(elf.source, start, segment.offset, segment.file_size, protection);
                }
                let end = start + segment.file_size;
                if segment.memory_size > segment.file_size && protection & PROT_WRITE != 0 {
                    memory::write(end, &vec![0; (page_up(end) - end) as usize])?;
                }
            }
        }
        Ok(base)
    }

    fn load(
        &mut self,
        program: &Elf,
        interpreter: Option<&Elf>,
        path: &[u8],
        arguments: &[Vec<u8>],
        variables: &[Vec<u8>],
    ) -> Answer<()> {
        let base = self.map_elf(program)?;
        let (interpreter_base, entry) = match interpreter {
            Some(elf) => self.map_elf(elf).map(|base| (base, base.wrapping_add(elf.entry)))?,
            None => (0, base.wrapping_add(program.entry)),
        };
        memory::map(
            STACK_TOP - STACK_SIZE,
            STACK_SIZE,
            PROT_READ | PROT_WRITE,
            ANONYMOUS | MAP_NORESERVE,
            u64::MAX,
            0,
        )?;

        // Rounded, so that the stack begins at the same address with most environments.
        let size: usize = arguments.iter().chain(variables).map(|text| text.len() + 9).sum();
        let bottom = STACK_TOP.saturating_sub((size as u64 + 2 * PAGE).next_multiple_of(64 << 10));
        let (first_text, mut texts) = (bottom + 8 * (arguments.len() + variables.len() + 64) as u64, Vec::new());
        let mut keep = |text: &[u8]| {
            let address = first_text + texts.len() as u64;
            texts.extend(text.iter().chain(&[0]));
            address
        };
        let mut words = vec![arguments.len() as u64];
        for list in [arguments, variables] {
            words.extend(list.iter().map(|text| keep(text)).chain([0]));
        }
        let first = program.segments.iter().find(|segment| segment.kind == LOAD).ok_or(ENOEXEC)?;
        let headers = (base + first.address).wrapping_sub(first.offset).wrapping_add(program.headers_offset);
        // The auxiliary vector, by the numbers of getauxval(3).
        let facts = [
            [3, headers],
            [4, HEADER_SIZE],
            [5, program.segments.len() as u64],
            [6, PAGE],
            [7, interpreter_base],
            [9, base.wrapping_add(program.entry)],
            [11, USER],
            [12, USER],
            [13, USER],
            [14, USER],
            [15, keep(b"x86_64")],
            [16, self.hardware],
            [17, 100],
            [23, 0],
            [25, keep(&self.entropy.bytes(16))],
            [31, keep(path)],
            [33, VDSO],
            [0, 0],
        ];
        words.extend(facts.as_flattened());
        memory::write(bottom, &words.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<_>>())?;
        memory::write(first_text, &texts)?;

        let context = &mut self.thread().context;
        (context.registers, context.thread_pointer) = ([0; 18], 0);
        (context.registers[RSP], context.registers[RIP], context.registers[FLAGS]) = (bottom, entry, 0x202);
        // The initial control words of x87 and SSE, and no other state in use.
        context.vectors[..464].fill(0);
        context.vectors[..2].copy_from_slice(&0x037f_u16.to_le_bytes());
        context.vectors[24..26].copy_from_slice(&0x1f80_u16.to_le_bytes());
        if let Some(in_use) = context.vectors.get_mut(512..520) {
            in_use.copy_from_slice(&3_u64.to_le_bytes());
        }
        Ok(())
    }
}
