//! Loads programs: scripts with `#!`, ELF files and their interpreters.

use crate::kernel::memory::elf::{self, Elf};
use crate::kernel::memory::mappings::Space;
use crate::kernel::prelude::*;
use crate::real::VDSO;

const MAX_ARGUMENT_BYTES: usize = 2 << 20;
const MAX_NESTED_SCRIPTS: usize = 4;

/// An error, and the file that caused it.
pub(crate) type Refusal = (Errno, Vec<u8>);

enum Executable {
    Elf(Elf),
    /// The interpreter, and its argument if it has one.
    Script(Vec<Vec<u8>>),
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

fn strings(mut list: Ptr<u64>) -> Answer<Vec<Vec<u8>>> {
    let (mut all, mut size) = (Vec::new(), 0);
    while let Some(address @ 1..) = list.optional()? {
        let text =
            memory::text(address, 128 << 10).map_err(|errno| if errno == ENAMETOOLONG { E2BIG } else { errno })?;
        (size, list) = (size + text.len() + 9, list.at(1));
        if size > MAX_ARGUMENT_BYTES {
            return Err(E2BIG);
        }
        all.push(text);
    }
    Ok(all)
}

impl Kernel {
    pub(crate) fn execve(&mut self, place: Place, arguments: Ptr<u64>, variables: Ptr<u64>, flags: u32) -> Answer {
        only(flags, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW)?;
        let (mut path, arguments, variables) = (place.path.path()?, strings(arguments)?, strings(variables)?);
        if self.existing(place, flags)?.1.status.is(S_IFLNK) {
            return Err(ELOOP);
        }
        if place.folder != Fd::WORKING_FOLDER && !path.starts_with(b"/") {
            let folder = format!("/dev/fd/{}", place.folder.0).into_bytes();
            path = if path.is_empty() { folder } else { join(&folder, &path) };
        }

        self.execute(&path, arguments, &variables).map_err(|(errno, _)| errno)?;
        Err(NO_RESULT)
    }

    /// Replaces the program of the current process.
    pub(crate) fn execute(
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
                    // After a `vfork`, the child first needs a real process of its own, and the call is then tried again.
                    let must_wait = self.separate_memory();
                    let loaded = (!must_wait).then(|| {
                        self.forget_program(path, &program);
                        self.load(&program, interpreter.as_ref(), path, &arguments, variables)
                    });
                    [Some(program), interpreter].into_iter().flatten().for_each(|elf| self.tree.close(elf.source));

                    match loaded {
                        None => return self.block(Wait::BackOff, clock::now()).map_err(|errno| (errno, file)),
                        Some(Err(_)) => _ = self.exit_process(SIGSEGV),
                        Some(Ok(())) => {}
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
        match self.tree.read(source, 0, 256)?.strip_prefix(b"#!") {
            Some(line) => interpreter_line(line).map(Executable::Script),
            None => Elf::read(&self.tree, source, path).map(Executable::Elf).ok_or(ENOEXEC),
        }
    }

    fn interpreter_of(&mut self, program: &Elf) -> Result<Option<Elf>, Refusal> {
        let Some(path) = program.interpreter(&self.tree) else { return Ok(None) };
        match self.inspect(&path)? {
            Executable::Elf(elf) => Ok(Some(elf)),
            Executable::Script(_) => Err((ENOEXEC, path)),
        }
    }

    /// Drops what does not survive an `exec`. The thread takes the id of its process.
    fn forget_program(&mut self, path: &[u8], program: &Elf) {
        let id = self.process_id();
        self.release_robust_futexes_of(id);
        self.forget_mappings(0..u64::MAX);
        self.close_where(|_, descriptor| descriptor.closes_on_exec);
        memory::unmap_all();

        let process = self.process();
        process.actions.retain(|_, action| action.handler == Action::IGNORE);
        process
            .actions
            .values_mut()
            .for_each(|action| *action = Action { handler: Action::IGNORE, ..Action::default() });
        process.timers.clear();
        (process.program, process.space, process.has_executed) = (program.path.clone(), Space::new(), true);

        let Thread { context, mask, pending, mut controls, mut credentials, nice, cpu, streams, .. } =
            core::mem::take(self.thread());
        controls.remove(&PR_SET_KEEPCAPS);
        credentials.execute(&self.tree.node(program.source).status, !controls.contains_key(&PR_SET_NO_NEW_PRIVS));
        self.remove_thread(self.current);
        self.threads_of(id).into_iter().for_each(|thread| self.remove_thread(thread));
        let name = last_name(path).iter().copied().take(15).collect();
        self.threads.insert(
            id,
            Thread {
                process: id,
                context,
                mask,
                pending,
                name,
                credentials,
                controls,
                nice,
                cpu,
                streams,
                ..Thread::default()
            },
        );
        self.current = id;
        self.wake_all(&Wait::Vfork(id));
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
        memory::map(STACK_TOP - STACK_SIZE, STACK_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, None)?;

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
        let Credentials { user, group, .. } = *self.credentials();
        let facts = [
            (AT_PHDR, base.wrapping_add(program.headers_address)),
            (AT_PHENT, size_of::<elf::Segment>() as u64),
            (AT_PHNUM, program.segments.len() as u64),
            (AT_PAGESZ, PAGE),
            (AT_BASE, interpreter_base),
            (AT_ENTRY, base.wrapping_add(program.entry)),
            (AT_UID, user.real.into()),
            (AT_EUID, user.effective.into()),
            (AT_GID, group.real.into()),
            (AT_EGID, group.effective.into()),
            (AT_PLATFORM, keep(b"x86_64")),
            (AT_HWCAP, self.hardware),
            (AT_CLKTCK, SECOND / CLOCK_TICK),
            (AT_SECURE, (user.real != user.effective || group.real != group.effective).into()),
            (AT_RANDOM, keep(&self.random(Purpose::Entropy).bytes(16))),
            (AT_EXECFN, keep(path)),
            (AT_SYSINFO_EHDR, VDSO),
            (AT_NULL, 0),
        ]
        .map(|(key, value)| [key.into(), value]);
        words.extend(facts.as_flattened());
        memory::write(bottom, &words.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<_>>())?;
        memory::write(first_text, &texts)?;

        let joined = |list: &[Vec<u8>]| list.iter().flat_map(|text| text.iter().copied().chain([0])).collect();
        let facts = facts.as_flattened().iter().flat_map(|word| word.to_le_bytes()).collect();
        self.process().launch =
            Rc::new(Launch { arguments: joined(arguments), variables: joined(variables), facts, stack: bottom });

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_of_a_script_has_at_most_one_argument() {
        assert_eq!(interpreter_line(b" /bin/env\ta b \nrest"), Ok(vec![b"/bin/env".to_vec(), b"a b".to_vec()]));
        assert_eq!(interpreter_line(b"  \n/bin/sh"), Err(ENOEXEC));
    }
}
