//! System V shared memory. A segment is a file in memory without a name.

use super::mappings::Mapping;
use crate::kernel::prelude::*;

const MAX_SEGMENTS: usize = 4096;
const IPC_PRIVATE: i32 = 0;
const IPC_CREAT: u32 = 0o1000;
const IPC_EXCL: u32 = 0o2000;
const IPC_RMID: u32 = 0;
const IPC_SET: u32 = 1;
const IPC_STAT: u32 = 2;
const SHM_HUGETLB: u32 = 0o4000;
const SHM_RDONLY: u32 = 0o10000;
const SHM_RND: u32 = 0o20000;
const SHM_REMAP: u32 = 0o40000;
const SHM_EXEC: u32 = 0o100000;
/// In the mode of a segment that ends with its last attachment.
const SHM_DEST: u32 = 0o1000;
/// The id of a segment is its inode without this bit, because it must be positive.
const SIGN: u32 = 1 << 31;

impl Kernel {
    fn segment(&mut self, inode: u32) -> Answer<&mut SegmentStatus> {
        self.segments.get_mut(&inode).filter(|_| self.tree.inodes.contains_key(&inode)).ok_or(EINVAL)
    }

    pub(crate) fn get_segment(&mut self, key: i32, size: u64, flags: u32) -> Answer {
        self.segments.retain(|inode, _| self.tree.inodes.contains_key(inode));
        if let Some((inode, segment)) =
            self.segments.iter().find(|(_, segment)| segment.key == key && key != IPC_PRIVATE)
        {
            require(flags & IPC_CREAT == 0 || flags & IPC_EXCL == 0, EEXIST)?;
            return require(size <= segment.size, EINVAL).map(|()| (inode ^ SIGN).into());
        }
        require(key == IPC_PRIVATE || flags & IPC_CREAT != 0, ENOENT)?;
        require(size > 0, EINVAL)?;
        require(size <= MAX_MEMORY_BYTES && flags & SHM_HUGETLB == 0, ENOMEM)?;
        require(self.segments.len() < MAX_SEGMENTS, ENOSPC)?;

        let inode = self.tree.create_volatile(S_IFREG, b"");
        self.tree.hold(inode);
        self.tree.resize(inode, page_up(size));
        let (creator, changed) = (self.process_id(), clock::wall() / SECOND);
        let Owner { user, group } = self.credentials().owner();
        self.segments.insert(
            inode,
            SegmentStatus {
                key,
                owners: [user, group, user, group],
                mode: flags & 0o777,
                size,
                changed,
                creator,
                ..zeroed()
            },
        );
        Ok((inode ^ SIGN).into())
    }

    pub(crate) fn attach_segment(&mut self, id: u32, address: u64, flags: u32) -> Answer {
        let (inode, user, may_write) = (id ^ SIGN, self.process_id(), flags & SHM_RDONLY == 0);
        let segment = self.segment(inode)?;
        require((S_IRUSR | when(may_write, S_IWUSR)) & !segment.mode == 0, EACCES)?;
        require(flags & SHM_RND != 0 || address.is_multiple_of(PAGE), EINVAL)?;
        (segment.attached, segment.last_user) = (clock::wall() / SECOND, user);

        let (length, backing) = (page_up(segment.size), (self.tree.contents.separate(inode), 0));
        let protection = PROT_READ | when(may_write, PROT_WRITE) | when(flags & SHM_EXEC != 0, PROT_EXEC);
        let fixed = when(address != 0, if flags & SHM_REMAP == 0 { MAP_FIXED_NOREPLACE } else { MAP_FIXED });
        let start = self
            .place(address - address % PAGE, length, protection, MAP_SHARED | fixed, Some(backing))
            .or(Err(EINVAL))?;
        self.add_mapping(
            start,
            Mapping {
                length,
                file: inode.into(),
                position: 0,
                inode: Some(inode),
                object: None,
                may_write,
                is_stale: false,
            },
        );
        Ok(start)
    }

    pub(crate) fn detach_segment(&mut self, address: u64) -> Answer<()> {
        let (user, mapping) = (self.process_id(), *self.space().shared.get(&address).ok_or(EINVAL)?);
        let segment = self.segment(mapping.inode.ok_or(EINVAL)?)?;
        (segment.detached, segment.last_user) = (clock::wall() / SECOND, user);
        self.munmap(address, mapping.length)
    }

    pub(crate) fn control_segment(&mut self, id: u32, command: u32, status: Ptr<SegmentStatus>) -> Answer<()> {
        if command > IPC_STAT {
            return self.unsupported(format_args!("shmctl with command {command}"), EINVAL);
        }
        let inode = id ^ SIGN;
        let users = self.tree.inodes.get(&inode).map_or(0, |inode| inode.users);
        let segment = self.segment(inode)?;

        // Until it is removed, the segment itself is one of the file's users.
        let is_kept = segment.mode & SHM_DEST == 0;
        match command {
            IPC_STAT => status.write(SegmentStatus { attachments: (users - u32::from(is_kept)).into(), ..*segment })?,
            IPC_SET => segment.mode = segment.mode & SHM_DEST | status.read()?.mode & 0o777,
            IPC_RMID if is_kept => {
                (segment.key, segment.mode) = (IPC_PRIVATE, segment.mode | SHM_DEST);
                self.tree.close(Source::Own(inode));
            }
            _ => {}
        }
        Ok(())
    }
}
