//! Users, groups and capabilities, as `credentials(7)` and `capabilities(7)` describe them.
//!
//! Linux keeps them for each thread, and libc changes those of all threads together. Here, they
//! belong to the process.
//!
//! The first half of this file has the rules, which the file system, `kill` and `execve` consult.
//! The second has the syscalls that change IDs. One function serves both the user and the group
//! form of each, selected by `Class`.

use super::{Pid, Tasks};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::config::{Owner, User};

const ROOT: u32 = 0;

/// Which IDs a call is about.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Class {
    User,
    Group,
}

/// The four user IDs, or the four group IDs, of a process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ids {
    pub(crate) real: u32,
    pub(crate) effective: u32,
    pub(super) saved: u32,
    pub(super) file_system: u32,
}

impl Ids {
    const fn new(real: u32, effective: u32, saved: u32) -> Self {
        Self { real, effective, saved, file_system: effective }
    }

    /// Whether `id` is the real, effective or saved ID. Switching among these needs no privilege.
    fn contains(self, id: u32) -> bool {
        [self.real, self.effective, self.saved].contains(&id)
    }
}

/// The effective IDs that a set-user-ID or set-group-ID executable runs with.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GrantedIds {
    pub(crate) user: Option<u32>,
    pub(crate) group: Option<u32>,
    pub(crate) capabilities: Option<FileCapabilities>,
}

/// The capabilities that `setcap` has given an executable.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FileCapabilities {
    permitted: u64,
    inheritable: u64,
    is_effective: bool,
}

impl FileCapabilities {
    /// Reads a `vfs_cap_data`: flags, the low halves of both sets, and then their high halves.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let words = <[u32; 5]>::from_bytes(bytes.get(..<[u32; 5]>::SIZE)?).map(u64::from);
        Some(Self {
            permitted: words[1] | words[3] << 32,
            inheritable: words[2] | words[4] << 32,
            is_effective: words[0] & 1 != 0,
        })
    }

    const fn granted(self, process: &Capabilities) -> u64 {
        self.permitted & process.bounding | self.inheritable & process.inheritable
    }

    /// Linux refuses to start a program that would silently lack a capability that it relies on.
    pub(super) const fn are_denied_to(self, process: &Credentials) -> bool {
        self.is_effective && self.permitted & !self.granted(&process.capabilities) != 0
    }
}

/// Sets of capabilities, with one bit for each.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Capabilities {
    pub(super) inheritable: u64,
    pub(super) permitted: u64,
    pub(super) effective: u64,
    pub(super) bounding: u64,
    pub(super) ambient: u64,
}

impl Capabilities {
    /// Switches some capabilities on or off when an ID becomes that of root, or stops being it.
    const fn follow_id_change(&mut self, before: u32, after: u32, affected: u64) {
        if before == ROOT && after != ROOT {
            self.effective &= !affected;
        } else if before != ROOT && after == ROOT {
            self.effective |= self.permitted & affected;
        }
    }
}

/// The capabilities that are gained and lost with a file system user ID of root.
const FILE_CAPABILITIES: u64 = 1 << CAP_CHOWN
    | 1 << CAP_DAC_OVERRIDE
    | 1 << CAP_DAC_READ_SEARCH
    | 1 << CAP_FOWNER
    | 1 << CAP_FSETID
    | 1 << CAP_MKNOD;

#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub(crate) user: Ids,
    pub(crate) group: Ids,
    /// The supplementary groups, sorted.
    pub(super) groups: Vec<u32>,
    pub(super) capabilities: Capabilities,
}

impl Credentials {
    pub(super) fn new(User { ids, groups, capabilities, .. }: &User) -> Self {
        let [user, group] = [ids.user, ids.group].map(|id| Ids::new(id, id, id));
        let capabilities = Capabilities { bounding: *capabilities, ..Capabilities::default() };
        let mut credentials = Self { user, group, groups: groups.clone(), capabilities };
        credentials.groups.sort_unstable();
        credentials.execute(GrantedIds::default());
        credentials
    }

    pub(crate) const fn has(&self, capability: u32) -> bool {
        self.capabilities.effective >> capability & 1 != 0
    }

    /// The owner of the files that it creates.
    pub(crate) const fn owner(&self) -> Owner {
        Owner { user: self.user.file_system, group: self.group.file_system }
    }

    pub(crate) fn is_member(&self, group: u32) -> bool {
        group == self.group.file_system || self.groups.contains(&group)
    }

    /// Whether the credentials allow what only the owner of a file may do.
    pub(crate) const fn controls(&self, owner: Owner) -> bool {
        owner.user == self.user.file_system || self.has(CAP_FOWNER)
    }

    /// The permission check of `kill(2)`.
    pub(super) fn may_signal(&self, target: &Self) -> bool {
        let own = [self.user.real, self.user.effective];
        self.has(CAP_KILL) || own.contains(&target.user.real) || own.contains(&target.user.saved)
    }

    /// Whether the process acts for another user or group than the real one.
    pub(super) const fn is_elevated(&self) -> bool {
        self.user.real != self.user.effective || self.group.real != self.group.effective
    }

    /// The credentials that `access(2)` checks: the real IDs take the place of the effective ones.
    pub(crate) fn real(&self) -> Self {
        let mut real = self.clone();
        real.user.file_system = self.user.real;
        real.group.file_system = self.group.real;
        real.capabilities.effective =
            if self.user.real == ROOT { self.capabilities.permitted } else { 0 };
        real
    }

    /// Applies `execve` of a program that may set the effective user or group.
    pub(super) fn execute(&mut self, granted: GrantedIds) {
        for (ids, new) in [(&mut self.user, granted.user), (&mut self.group, granted.group)] {
            let effective = new.unwrap_or(ids.effective);
            *ids = Ids::new(ids.real, effective, effective);
        }
        if self.is_elevated() || granted.capabilities.is_some() {
            self.capabilities.ambient = 0;
        }

        // Root gets all that it may have. Other users get the file's, or keep the ambient ones.
        let file = granted.capabilities.unwrap_or_default();
        let sets = &mut self.capabilities;
        sets.permitted = if self.user.contains(ROOT) {
            sets.inheritable | sets.bounding
        } else {
            sets.ambient | file.granted(sets)
        };
        sets.effective = if self.user.effective == ROOT || file.is_effective {
            sets.permitted
        } else {
            sets.ambient
        };
    }
}

impl Tasks {
    /// The credentials of a process or a zombie, by its own ID or that of one of its threads.
    pub(crate) fn credentials(&self, id: Pid) -> Option<&Credentials> {
        self.find(id).map(|process| &process.credentials)
    }
}

impl Call<'_> {
    pub(crate) fn credentials(&self) -> &Credentials {
        &self.kernel.tasks.processes[&self.pid].credentials
    }
}

/// The caller's IDs, and whether it may choose any others.
fn current(call: &Call<'_>, class: Class) -> (Ids, bool) {
    let credentials = call.credentials();
    match class {
        Class::User => (credentials.user, credentials.has(CAP_SETUID)),
        Class::Group => (credentials.group, credentials.has(CAP_SETGID)),
    }
}

/// Changes IDs. A process that stops being root loses its capabilities.
fn assign(call: &mut Call<'_>, class: Class, new: Ids) {
    let process = call.process();
    let Credentials { user, group, capabilities, .. } = &mut process.credentials;
    if let Class::Group = class {
        *group = new;
        return;
    }

    let old = std::mem::replace(user, new);
    if old.contains(ROOT) && !new.contains(ROOT) {
        capabilities.ambient = 0;
        if !process.settings.keeps_capabilities {
            capabilities.permitted = 0;
            capabilities.effective = 0;
        }
    }
    capabilities.follow_id_change(old.effective, new.effective, u64::MAX);
}

/// `getresuid` and `getresgid`.
pub(crate) fn get_all(call: &mut Call<'_>, class: Class, addresses: [u64; 3]) -> Outcome {
    let (ids, _) = current(call, class);
    for (address, id) in addresses.into_iter().zip([ids.real, ids.effective, ids.saved]) {
        call.write(address, &id.to_bytes())?;
    }
    Ok(0)
}

/// `setresuid` and `setresgid`.
pub(crate) fn set_all(call: &mut Call<'_>, class: Class, ids: [u32; 3]) -> Outcome {
    let (old, is_privileged) = current(call, class);
    let or_current = |id, kept| if id == UNCHANGED_ID { kept } else { id };
    if !is_privileged && !ids.iter().all(|id| old.contains(or_current(*id, old.real))) {
        return Err(Errno::EPERM.into());
    }

    let [real, effective, saved] = ids;
    let new = Ids::new(
        or_current(real, old.real),
        or_current(effective, old.effective),
        or_current(saved, old.saved),
    );
    assign(call, class, new);
    Ok(0)
}

/// `setuid` and `setgid`.
pub(crate) fn set(call: &mut Call<'_>, class: Class, id: u32) -> Outcome {
    if id == UNCHANGED_ID {
        return Err(Errno::EINVAL.into());
    }

    // `setuid(2)` sets all IDs for a privileged caller, and otherwise only the effective one.
    let (old, is_privileged) = current(call, class);
    if is_privileged {
        return set_all(call, class, [id; 3]);
    }
    if id != old.real && id != old.saved {
        return Err(Errno::EPERM.into());
    }
    set_all(call, class, [old.real, id, old.saved])
}

/// `setreuid` and `setregid`.
pub(crate) fn set_two(call: &mut Call<'_>, class: Class, real: u32, effective: u32) -> Outcome {
    let (old, is_privileged) = current(call, class);
    if !is_privileged && ![UNCHANGED_ID, old.real, old.effective].contains(&real) {
        return Err(Errno::EPERM.into());
    }

    // `setreuid(2)`: the saved ID follows the effective one if the real ID is set, or if the
    // effective ID is set to anything but the old real one.
    let keeps_saved = real == UNCHANGED_ID && [UNCHANGED_ID, old.real].contains(&effective);
    let effective = if effective == UNCHANGED_ID { old.effective } else { effective };
    set_all(call, class, [real, effective, if keeps_saved { old.saved } else { effective }])
}

/// `setfsuid` and `setfsgid`, which report no error.
pub(crate) fn set_for_files(call: &mut Call<'_>, class: Class, id: u32) -> Outcome {
    let (old, is_privileged) = current(call, class);
    if id != UNCHANGED_ID && (is_privileged || old.contains(id)) {
        assign(call, class, Ids { file_system: id, ..old });
        if let Class::User = class {
            call.process().credentials.capabilities.follow_id_change(
                old.file_system,
                id,
                FILE_CAPABILITIES,
            );
        }
    }
    Ok(old.file_system.into())
}

pub(crate) fn getgroups(call: &mut Call<'_>, size: i32, address: u64) -> Outcome {
    let groups = call.credentials().groups.clone();
    // `getgroups(2)`: a size of zero only asks for the count.
    if size == 0 {
        return Ok(groups.len() as u64);
    }
    if size < groups.len() as i32 {
        return Err(Errno::EINVAL.into());
    }
    if !groups.is_empty() {
        call.write(address, &Vec::from_iter(groups.iter().flat_map(|id| id.to_le_bytes())))?;
    }
    Ok(groups.len() as u64)
}

pub(crate) fn setgroups(call: &mut Call<'_>, count: u32, address: u64) -> Outcome {
    if !call.credentials().has(CAP_SETGID) {
        return Err(Errno::EPERM.into());
    }
    if count > NGROUPS_MAX {
        return Err(Errno::EINVAL.into());
    }

    let bytes = call.read(address, count as usize * u32::SIZE)?;
    let groups = &mut call.process().credentials.groups;
    *groups = bytes.chunks(u32::SIZE).map(u32::from_bytes).collect();
    groups.sort_unstable();
    Ok(0)
}
