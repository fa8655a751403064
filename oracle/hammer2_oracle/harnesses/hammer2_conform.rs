//! Connects a Rust port of the `repaired` algorithm to `hammer2-cluster conform`. It needs only the standard library.
//!
//! Implement any part of [`Port`], list that part in its constants, and call [`serve`]. port.rs is an example:
//!
//! ```text
//! cargo build --release && hammer2-cluster conform --properties-only --accept partial -- target/release/port
//! ```
//!
//! The names are those of the plain port, which `hammer2-cluster harness plain DIR` writes. A port reaches the other
//! layers only through [`Below`] and [`Disks`], so it can also run on your own implementation of those. You need not
//! read past `serve`.
//!
//! A panic fails the test case, with its place and its message. **Print with `eprintln!` or `dbg!`, and never with
//! `println!`:** standard output carries the protocol, and safe Rust cannot redirect it.
//!
//! SPDX-License-Identifier: BSD-3-Clause
#![forbid(unsafe_code)]

use std::cell::{Cell, RefCell};
use std::ops::{BitAnd, BitOr, Range, Sub};
use std::rc::Rc;

// ---- Constants. `PfsType::MASTER` is HAMMER2_PFSTYPE_MASTER, and `PfsType.MASTER` in the plain port.

pub const MAXCLUSTER: usize = 8;
pub const EMBEDDED_BYTES: usize = 512;
pub const OFF_MASK_RADIX: u64 = 0x3F;
pub const CLUSTER_RDOK: u32 = 0x0A00;
pub const CLUSTER_WROK: u32 = 0x0500;
pub const CLUSTER_ZFLAGS: u32 = 0x3F00;
pub const CHAIN_DAMAGED: u32 = 0x4000_0000;
/// The upper half of a tid counts mounts, and the lower half the flushes of one mount.
pub const EPOCH: u64 = 0x1_0000_0000;
/// The root's tid on a disk that is formatted, and not yet filled.
pub const BLANK: u64 = 0;
pub const ERROR_NO_ROOM: i32 = 4;
pub const ERROR_WRITES_LOST: i32 = 5;

// The fields of an inode's data.
pub const PFS_SUBTYPE: usize = 0x003;
pub const OP_FLAGS: usize = 0x051;
pub const PFS_TYPE: usize = 0x087;
pub const PFS_CLID: Range<usize> = 0x090..0x0A0;
pub const PFS_FSID: Range<usize> = 0x0A0..0x0B0;
pub const METADATA: Range<usize> = 0x000..0x200;
pub const BLOCK_TABLE: Range<usize> = 0x200..0x400;

macro_rules! constants {
    ($($group:ident: $type:ty { $($name:ident = $value:literal),* })*) => {$(
        pub struct $group;
        impl $group { $(pub const $name: $type = $value;)* }
    )*};
}

constants! {
    PfsType: u8 {
        NONE = 0, CACHE = 1, COPY = 2, SLAVE = 3, SOFT_SLAVE = 4, SOFT_MASTER = 5, MASTER = 6, UNUSED07 = 7,
        SUPROOT = 8, DUMMY = 9
    }
    PfsSubtype: u8 { NONE = 0, SNAPSHOT = 1 }
    BrefType: u8 {
        EMPTY = 0, INODE = 1, INDIRECT = 2, DATA = 3, UNUSED04 = 4, FREEMAP_NODE = 5, FREEMAP_LEAF = 6, FREEMAP = 254,
        VOLUME = 255
    }
    BrefFlag: u8 { PFSROOT = 0x01, ZERO = 0x02 }
    ClusterFlag: u32 {
        INODE = 0x1, NOSYNC = 0x2, LOCKED = 0x4, WRHARD = 0x100, RDHARD = 0x200, WRSOFT = 0x400, RDSOFT = 0x800,
        MSYNCED = 0x1000, SSYNCED = 0x2000
    }
    ChainFlag: u32 {
        MODIFIED = 0x1, ALLOCATED = 0x2, DESTROY = 0x4, UNLINKED = 0x8, DELETED = 0x10, INITIAL = 0x20, UPDATE = 0x40,
        DEFERRED = 0x80, IOFLUSH = 0x100, ONFLUSH = 0x200, VOLUMESYNC = 0x800, ONRBTREE = 0x4000, EMBEDDED = 0x1_0000,
        RELEASE = 0x2_0000, BMAPPED = 0x4_0000, BMAPUPD = 0x8_0000, PFSBOUNDARY = 0x40_0000
    }
    Error: i32 { NONE = 0, IO = 1, CHECK = 2, INCOMPLETE = 3 }
    Lookup: u32 { NOLOCK = 0x1, NODATA = 0x2, SHARED = 0x100, MATCHIND = 0x200, ALWAYS = 0x800 }
    Modify: u32 { OPTDATA = 0x02, NO_MODIFY_TID = 0x04, NOREALLOC = 0x10 }
    Resolve: u32 { NEVER = 1, MAYBE = 2, ALWAYS = 3, MASK = 0x0F, SHARED = 0x10, NOREF = 0x20, RDONLY = 0x40 }
    Delete: u32 { PERMANENT = 0x1, NOSTATS = 0x2 }
    Insert: u32 { NOSTATS = 0x2, PFSROOT = 0x4 }
    OpFlag: u8 { DIRECTDATA = 0x01, PFSROOT = 0x02, COPYIDS = 0x04 }
    InodeFlag: u32 { MODIFIED = 0x1, SROOT = 0x2, RENAME_INPROG = 0x4, ONRBTREE = 0x8, RESIZED = 0x10, MTIME = 0x20 }
}

// ---- Structures. They are shared, and a call of another layer can change them, so their fields are cells.

/// A set of slots, with bit i for slot i. It has `|`, `&`, `-` and `collect`, and iterates in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slots(pub u8);

impl Slots {
    pub const NONE: Slots = Slots(0);

    pub fn only(slot: usize) -> Slots {
        Slots(1 << slot)
    }
    pub fn contains(self, slot: usize) -> bool {
        Slots::only(slot).is_subset(self)
    }
    pub fn is_subset(self, other: Slots) -> bool {
        (self - other).is_empty()
    }
    pub fn is_empty(self) -> bool {
        self == Slots::NONE
    }
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }
    pub fn iter(self) -> impl Iterator<Item = usize> {
        (0..MAXCLUSTER).filter(move |&slot| self.contains(slot))
    }
}

impl FromIterator<usize> for Slots {
    fn from_iter<I: IntoIterator<Item = usize>>(slots: I) -> Slots {
        slots.into_iter().map(Slots::only).fold(Slots::NONE, Slots::bitor)
    }
}

impl BitOr for Slots {
    type Output = Slots;
    fn bitor(self, other: Slots) -> Slots {
        Slots(self.0 | other.0)
    }
}

impl BitAnd for Slots {
    type Output = Slots;
    fn bitand(self, other: Slots) -> Slots {
        Slots(self.0 & other.0)
    }
}

impl Sub for Slots {
    type Output = Slots;
    fn sub(self, other: Slots) -> Slots {
        Slots(self.0 & !other.0)
    }
}

/// A cell for a pointer that may be null. It only keeps the memory alive; HAMMER2's references are the `refs`.
#[derive(Default)]
pub struct Link<T>(RefCell<Option<Rc<T>>>);

impl<T> Link<T> {
    pub fn get(&self) -> Option<Rc<T>> {
        self.0.borrow().clone()
    }
    pub fn set(&self, target: Option<Rc<T>>) {
        self.0.replace(target);
    }
    /// Compare addresses, as Python's `is` does.
    pub fn is(&self, target: Option<&Rc<T>>) -> bool {
        self.0.borrow().as_ref().map(Rc::as_ptr) == target.map(Rc::as_ptr)
    }
}

/// A filesystem with a copy on each of several nodes. A node has the same slot in all its clusters.
#[derive(Default)]
pub struct Pfs {
    /// The `PfsType` of each slot's node, even if it is unreachable.
    pub types: [u8; MAXCLUSTER],
    pub nmasters: usize,
    /// The marked nodes. A node can disconnect during any call of another layer, so read this again after each.
    pub behind: Cell<Slots>,
    /// The tid of the last flush.
    pub tid: Cell<u64>,
    /// The nodes with accepted writes that no quorum has stored.
    pub unflushed: Cell<Slots>,
    /// Those whose writes a mount has dropped, until `flush` has reported that.
    pub dropped: Cell<Slots>,
    /// Whether this client has found the disks of all masters and slaves blank.
    pub is_new: Cell<bool>,
}

/// The description of a block, which covers 2 ** keybits keys. Its mirror_tid is its version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Blockref {
    pub r#type: u8,
    pub methods: u8,
    pub copyid: u8,
    pub keybits: u8,
    pub vradix: u8,
    pub bflags: u8,
    pub key: u64,
    pub mirror_tid: u64,
    pub modify_tid: u64,
    pub data_off: u64,
}

/// The content of a block. End each borrow before you call another layer.
pub type Data = RefCell<Vec<u8>>;

/// One node's copy of an element: an inode, a data block, or an indirect block.
#[derive(Default)]
pub struct Chain {
    pub bref: Cell<Blockref>,
    pub bytes: Cell<u32>,
    pub flags: Cell<u32>,
    pub error: Cell<i32>,
    pub parent: Link<Chain>,
    /// The device.
    pub hmp: Cell<Option<usize>>,
    pub pmp: Link<Pfs>,
    /// Only the chain layer changes the two counts.
    pub refs: Cell<i32>,
    pub locks: Cell<i32>,
    pub data: Link<Data>,
}

/// An inode in memory.
pub struct Inode {
    pub has_vnode: bool,
    pub flags: Cell<u32>,
}

/// The content of a slot. Only the chain layer uses the cache index.
#[derive(Default)]
pub struct Item {
    pub chain: Link<Chain>,
    pub cache_index: Cell<i32>,
}

/// The copies of one element. Each reference to it holds one on each member, and so does its lock.
#[derive(Default)]
pub struct Cluster {
    pub pmp: Link<Pfs>,
    pub refs: Cell<i32>,
    pub flags: Cell<u32>,
    pub error: Cell<i32>,
    /// Whether the members are inodes.
    pub ddflag: Cell<bool>,
    pub nchains: Cell<usize>,
    pub array: [Item; MAXCLUSTER],
    /// The slot that callers read and edit.
    pub focus: Cell<Option<usize>>,
}

impl Cluster {
    /// Return each slot that has a chain now, with that chain, in slot order.
    pub fn members(&self) -> Vec<(usize, Rc<Chain>)> {
        (0..self.nchains.get()).filter_map(|slot| Some((slot, self.array[slot].chain.get()?))).collect()
    }

    /// Return the chain in a slot, such as `2` or `cluster.focus.get()`. Panic if there is none.
    #[track_caller]
    pub fn member(&self, slot: impl Into<Option<usize>>) -> Rc<Chain> {
        slot.into().and_then(|slot| self.array[slot].chain.get()).expect("the slot has no member")
    }
}

pub type Callback = Rc<dyn Fn(&dyn Below, &Rc<Iocb>)>;

/// The control block of a read.
pub struct Iocb {
    pub cluster: Rc<Cluster>,
    /// The I/O layer calls this at the end of a read. If there is no member to try, it is the caller's own.
    pub callback: Callback,
    /// The caller's own callback, and its argument.
    pub deliver: Callback,
    pub ptr: usize,
    /// The slots to try if this read fails.
    pub untried: RefCell<Vec<usize>>,
    pub chain: Link<Chain>,
    /// The slot of the chain.
    pub lbase: Cell<usize>,
    pub error: Cell<i32>,
    /// The data, unless the chain has it.
    pub dio: Link<Data>,
}

/// The result of a search: an element or none, and the key at which a scan goes on.
pub type Found<T> = (Option<Rc<T>>, u64);

// ---- The layers below, which the harness provides. structures.py of the plain port describes each call.

/// The other layers. A call that fails sets the error of the chain that it could not read or write.
///
/// A call that takes the parent as an `Item` may move it to another block of the same directory, together with one
/// reference and the lock.
pub trait Below {
    fn kmalloc(&self) -> Rc<Cluster>;
    fn kfree(&self, cluster: &Cluster);
    /// Log one of the plain port's messages, with its named chains.
    fn kprintf(&self, message: &str, chains: &[(&str, Option<Rc<Chain>>)]);
    fn tsleep(&self, ident: Option<&Chain>, ticks: u32);
    fn chain_ref(&self, chain: &Chain);
    fn chain_drop(&self, chain: &Chain);
    /// Lock a chain, load it as `how` says, and add a reference unless that has `Resolve::NOREF`.
    fn chain_lock(&self, chain: &Chain, how: u32);
    /// Release the lock and one reference.
    fn chain_unlock(&self, chain: &Chain);
    fn chain_setflush(&self, chain: &Chain);
    /// Return the first element in the range, referenced and locked unless `Lookup::NOLOCK`.
    fn chain_lookup(&self, parent: &Item, key_next: u64, key_beg: u64, key_end: u64, flags: u32) -> Found<Chain>;
    /// Release an element, and look up the following one.
    fn chain_next(
        &self,
        parent: &Item,
        chain: &Chain,
        key_next: u64,
        key_beg: u64,
        key_end: u64,
        flags: u32,
    ) -> Found<Chain>;
    /// Attach the child, or fill its empty slot with a new locked chain. Return an error or 0.
    fn chain_create(&self, parent: &Item, child: &Item, pmp: Option<&Pfs>, element: Element, flags: u32) -> i32;
    fn chain_rename(&self, parent: &Item, chain: &Chain, flags: u32, bref: Option<Blockref>);
    fn chain_delete(&self, parent: &Chain, chain: &Chain, flags: u32);
    /// Reserve space on a chain's node for one write. Return whether there is enough.
    fn has_room(&self, chain: &Chain, is_delete: bool) -> bool;
    fn chain_modify(&self, chain: &Chain, flags: u32);
    fn chain_resize(&self, ip: Option<&Inode>, parent: &Chain, chain: &Chain, nradix: i32, flags: u32);
    fn flush(&self, chain: &Chain);
    /// Create a directory under a device's super-root. Return it and its locked cluster.
    fn inode_create(&self, hmp: usize, name: &str, flags: u32) -> Option<(Rc<Inode>, Rc<Cluster>)>;
    fn inode_repoint(&self, ip: &Inode, cluster: &Cluster);
    /// Unlock an inode, and call the port's `unlock` on its cluster.
    fn inode_unlock_ex(&self, ip: &Inode, cluster: &Cluster);
    fn vsetisdirty(&self, ip: &Inode);
    fn uuidgen(&self, chain: &Chain, offset: usize);
    fn dirhash(&self, name: &str);
    fn adjreadcounter(&self, chain: &Chain);
    /// Start to read a chain's block. At the end, set the data or the error of `iocb`, and call its callback.
    fn io_getblk(&self, chain: &Chain, iocb: &Rc<Iocb>);
}

/// The four arguments of a creation that describe the new element.
#[derive(Clone, Copy, Debug)]
pub struct Element {
    pub key: u64,
    pub keybits: u8,
    pub r#type: u8,
    pub bytes: u32,
}

/// The calls on a whole node, which only the recovery makes. An `i32` is an error or 0.
pub trait Disks {
    /// Store the modified chains under this tid. After an error, they may be stored or lost.
    fn sync(&self, slot: usize, tid: u64) -> i32;
    /// Give a disk the content and the tids of another. After an error, it is unchanged.
    fn copy(&self, source: usize, slot: usize) -> i32;
    /// Discard a node's memory, and put its new root into the root cluster.
    fn remount(&self, slot: usize) -> i32;
    /// Give the chains from before a remount an error that no lock clears. Call this before the node is unmarked.
    fn retire(&self, slot: usize);
    fn root_tid(&self, slot: usize) -> u64;
    fn volume_tid(&self, slot: usize) -> u64;
    /// Raise the volume's tid to this one. After an error, it may be raised or not.
    fn promise(&self, slot: usize, tid: u64) -> i32;
    /// Store a node's unchanged root under this tid. After an error, it may be stored or not.
    fn restamp(&self, slot: usize, tid: u64) -> i32;
}

// ---- The port

/// Give each function a body that fails the test case, so that a partial port can leave it out.
macro_rules! optional {
    ($($(#[$doc:meta])* fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {$(
        $(#[$doc])*
        fn $name($($argument: $type),*) $(-> $result)? {
            let _ = ($($argument,)*);
            unimplemented!("the port has no {}", stringify!($name))
        }
    )*};
}

/// The 33 operations, `move` and the recovery. An `i32` that a function returns is an error or 0.
pub trait Port {
    /// The operations to test, such as `&["lock", "ref"]`. With `"resolve"`, the vote also gets every small cluster.
    const OPERATIONS: &'static [&'static str];
    /// Whether to test `disconnect`, `flush`, `resync` and `mount`.
    const HAS_RECOVERY: bool;
    /// Whether to test `move`, in the sequences of the recovery.
    const HAS_MOVE: bool = false;
    /// Whether to test `heal`, blank disks and the report of dropped writes.
    const HAS_HEAL: bool = false;

    optional! {
        // vote.py and locking.py
        fn resolve(cluster: &Cluster);
        fn from_chain(below: &dyn Below, chain: &Rc<Chain>) -> Rc<Cluster>;
        fn copy(below: &dyn Below, cluster: &Cluster) -> Rc<Cluster>;
        fn r#ref(below: &dyn Below, cluster: &Cluster);
        fn drop(below: &dyn Below, cluster: &Cluster);
        fn wait(below: &dyn Below, cluster: &Cluster);
        fn lock(below: &dyn Below, cluster: &Cluster, how: u32) -> i32;
        fn unlock(below: &dyn Below, cluster: &Cluster);

        // writes.py
        fn modify(below: &dyn Below, cluster: &Cluster, flags: u32) -> i32;
        fn modify_ip(below: &dyn Below, ip: &Inode, cluster: &Cluster, flags: u32) -> Option<Rc<Data>>;
        fn modsync(below: &dyn Below, cluster: &Cluster) -> i32;
        fn resize(
            below: &dyn Below, ip: Option<&Inode>, cparent: &Cluster, cluster: &Cluster, nradix: i32, flags: u32
        ) -> i32;

        // failures.py and healing.py
        fn disconnect(pfs: &Pfs, slot: usize);
        fn flush(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32;
        fn resync(disks: &dyn Disks, pfs: &Pfs, slot: usize) -> i32;
        fn mount(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32;
        fn heal(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32;

        // lookups.py and ascent.py
        fn lookup_init(below: &dyn Below, cparent: &Cluster, flags: u32) -> Option<Rc<Cluster>>;
        fn lookup_done(below: &dyn Below, cparent: Option<&Cluster>);
        fn lookup(
            below: &dyn Below, cparent: &Cluster, key_next: u64, key_beg: u64, key_end: u64, flags: u32
        ) -> Found<Cluster>;
        fn next(
            below: &dyn Below, cparent: &Cluster, cluster: &Rc<Cluster>,
            key_next: u64, key_beg: u64, key_end: u64, flags: u32
        ) -> Found<Cluster>;
        fn parent(below: &dyn Below, cluster: &Cluster) -> Rc<Cluster>;

        // topology.py, snapshots.py and loading.py
        fn create(
            below: &dyn Below, cparent: &Cluster, supplied: Option<Rc<Cluster>>, element: Element, flags: u32
        ) -> (i32, Option<Rc<Cluster>>);
        /// Only the key and the keybits of `bref` count.
        fn rename(below: &dyn Below, cparent: &Cluster, cluster: &Cluster, flags: u32, bref: Option<Blockref>) -> i32;
        fn delete(below: &dyn Below, cparent: Option<&Cluster>, cluster: &Cluster, flags: u32) -> i32;
        fn r#move(
            below: &dyn Below, source: &Cluster, target: &Cluster, cluster: &Cluster, flags: u32, bref: Blockref
        ) -> i32;
        fn snapshot(below: &dyn Below, cluster: &Cluster, name: &str) -> i32;
        fn load_async(below: &dyn Below, cluster: &Rc<Cluster>, callback: Callback, ptr: usize) -> Rc<Iocb>;

        // accessors.py
        fn r#type(cluster: &Cluster) -> u8;
        fn modified(cluster: &Cluster) -> bool;
        fn bref(cluster: &Cluster) -> Blockref;
        fn rdata(cluster: &Cluster) -> Option<Rc<Data>>;
        fn wdata(cluster: &Cluster) -> Option<Rc<Data>>;
        fn need_resize(cluster: &Cluster, bytes: u32) -> bool;
        fn isunlinked(cluster: &Cluster) -> bool;
        fn set_chainflags(cluster: &Cluster, flags: u32);
        fn clr_chainflags(cluster: &Cluster, flags: u32);
        fn setflush(below: &dyn Below, cluster: &Cluster);
        fn setmethod_check(cluster: &Cluster, check_algo: u8);
    }
}

/// Answer the oracle's requests until its stop. The name and the version are for its reports.
pub fn serve<P: Port + 'static>(name: &str, version: &str) {
    std::panic::set_hook(Box::new(|panic| LAST_PANIC.set(panic.to_string().replace('\n', " "))));
    loop {
        let request = receive();
        if request.find("stop").is_some() {
            return;
        } else if request.find("start").is_some() {
            send(object! {"started": introduction::<P>(name, version)});
            continue;
        }
        let run = request["run"].number();
        send(match caught(|| answer::<P>(run, &request)) {
            Ok(result) => object! {"run": run, "result": result},
            Err(panic) => object! {"run": run, "error": panic.as_str()},
        });
    }
}

// ---- The conversation

thread_local!(static LAST_PANIC: RefCell<String> = RefCell::default());

/// Return the result, or the place and the message of a panic, cut to the length that the protocol allows.
fn caught<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(function));
    result.map_err(|_| LAST_PANIC.take().chars().take(1000).collect())
}

fn introduction<P: Port>(name: &str, version: &str) -> Json {
    let has_operations = !P::OPERATIONS.is_empty();
    let parts = [
        ("resolve", P::OPERATIONS.contains(&"resolve")),
        ("operations", has_operations),
        ("recovery", P::HAS_RECOVERY),
    ];
    let capabilities = [("move", P::HAS_MOVE), ("heal", P::HAS_HEAL)];
    let offered = |all: &[(&str, bool)]| all.iter().filter_map(|&(name, has)| has.then_some(name)).collect::<Json>();
    let port = object! {
        "protocol": 1, "language": "Rust", "name": name, "version": version, "semantics": "repaired",
        "parts": offered(&parts), "capabilities": offered(&capabilities)
    };
    match has_operations {
        true => port.with(object! {"operations": P::OPERATIONS.iter().copied().collect::<Json>()}),
        false => port,
    }
}

fn answer<P: Port + 'static>(run: i128, request: &Json) -> Json {
    if let Some(operation) = request.find("operation") {
        let world = World::read(&operation["world"]);
        let oracle = Rc::new(Oracle::<P> { run, world, reads: RefCell::default(), port: std::marker::PhantomData });
        let result = oracle.perform(operation["op"].text(), &operation["args"]);
        let mut reply = object! {"outcome": "ok", "state": oracle.world.state()};
        if operation["world"].find("unflushed").is_some() {
            reply = reply.with(object! {"unflushed": oracle.world.pmps.at(&0.into()).unflushed.get()});
        }
        reply.with(result.map_or(object! {}, |result| object! {"result": result}))
    } else if let Some(recovery) = request.find("recovery") {
        let pfs = read_pfs(&recovery["pfs"]);
        let error = Nodes { run, pfs: &pfs, disconnect: P::disconnect }.recover::<P>(recovery);
        object! {"error": error, "behind": pfs.behind.get(), "tid": pfs.tid.get()}.with(object! {
            "unflushed": pfs.unflushed.get(), "dropped": pfs.dropped.get(), "is_new": pfs.is_new.get()
        })
    } else {
        request["resolve"].items().iter().map(decide::<P>).collect()
    }
}

/// Answer a test case of the vote alone. A focus that is no member plays no part in the repaired vote.
fn decide<P: Port>(question: &Json) -> Json {
    let (cluster, mut types) = (Cluster::default(), [PfsType::NONE; MAXCLUSTER]);
    for (slot, member) in question["s"].items().iter().enumerate() {
        if let [role, tid, error] = member.items() {
            types[slot] = role.number() as u8;
            let bref = Cell::new(Blockref { mirror_tid: tid.number() as u64, ..Blockref::default() });
            let chain = Chain { bref, error: Cell::new(error.number() as i32), ..Chain::default() };
            cluster.array[slot].chain.set(Some(Rc::new(chain)));
        }
    }
    cluster.pmp.set(question["m"].index().map(|nmasters| Rc::new(Pfs { types, nmasters, ..Pfs::default() })));
    cluster.nchains.set(question["s"].items().len());
    cluster.flags.set(question["f"].number() as u32);
    cluster.focus.set(question["p"].index());
    cluster.error.set(99); // resolve must overwrite it

    // An error would fail all cases of this request, and a report does not quote an outcome.
    let outcome = caught(|| P::resolve(&cluster)).inspect_err(|panic| eprintln!("{panic}")).map_or("panic", |()| "ok");
    object! {"o": outcome, "F": cluster.focus.get(), "e": cluster.error.get(), "g": cluster.flags.get()}
}

/// Send a call with the present marks, and return its effects.
fn ask(run: i128, function: &str, arguments: Json, behind: Json) -> Json {
    send(object! {"run": run, "call": object! {"f": function}.with(arguments), "behind": behind});
    receive()["fx"].clone()
}

// ---- The recovery

struct Nodes<'a> {
    run: i128,
    pfs: &'a Pfs,
    disconnect: fn(&Pfs, usize),
}

impl Nodes<'_> {
    fn recover<P: Port>(&self, request: &Json) -> i32 {
        let arguments = &request["args"];
        match request["op"].text() {
            "flush" => P::flush(self, self.pfs, arguments["is_soft"] == Json::Bool(true)),
            "resync" => P::resync(self, self.pfs, arguments["slot"].number() as usize),
            "mount" => P::mount(self, self.pfs, arguments["is_soft"] == Json::Bool(true)),
            "heal" => P::heal(self, self.pfs, arguments["is_soft"] == Json::Bool(true)),
            "disconnect" => {
                P::disconnect(self.pfs, arguments["slot"].number() as usize);
                0
            }
            _ => unexpected_input(),
        }
    }

    fn call(&self, function: &str, arguments: Json) -> i128 {
        let effects = ask(self.run, function, arguments, self.pfs.behind.get().into());
        effects["disconnects"].slots().for_each(|slot| (self.disconnect)(self.pfs, slot));
        effects["ret"].number()
    }
}

impl Disks for Nodes<'_> {
    fn sync(&self, slot: usize, tid: u64) -> i32 {
        self.call("sync", object! {"slot": slot, "tid": tid}) as i32
    }
    fn copy(&self, source: usize, slot: usize) -> i32 {
        self.call("copy", object! {"source": source, "slot": slot}) as i32
    }
    fn remount(&self, slot: usize) -> i32 {
        self.call("remount", object! {"slot": slot}) as i32
    }
    fn retire(&self, slot: usize) {
        self.call("retire", object! {"slot": slot});
    }
    fn root_tid(&self, slot: usize) -> u64 {
        self.call("root_tid", object! {"slot": slot}) as u64
    }
    fn volume_tid(&self, slot: usize) -> u64 {
        self.call("volume_tid", object! {"slot": slot}) as u64
    }
    fn promise(&self, slot: usize, tid: u64) -> i32 {
        self.call("promise", object! {"slot": slot, "tid": tid}) as i32
    }
    fn restamp(&self, slot: usize, tid: u64) -> i32 {
        self.call("restamp", object! {"slot": slot, "tid": tid}) as i32
    }
}

// ---- The operations

/// Performs one operation. It sends each call to the oracle, applies the effects, and counts references and locks.
struct Oracle<P> {
    run: i128,
    world: World,
    /// The reads that have not ended, each with its size.
    reads: RefCell<std::collections::VecDeque<(Rc<Iocb>, usize)>>,
    port: std::marker::PhantomData<P>,
}

impl<P: Port + 'static> Oracle<P> {
    /// Call an operation, and return its result if the original has one. A repair's error is sent as a notice.
    fn perform(self: &Rc<Self>, name: &str, arguments: &Json) -> Option<Json> {
        let (below, World { clusters, inodes, .. }) = (&**self, &self.world);
        let (cluster, cparent) = (|| clusters.at(&arguments["cluster"]), || clusters.at(&arguments["cparent"]));
        let (number, flags) = (|name| arguments[name].number(), || arguments["flags"].number() as u32);
        let (ip, cparent_or_none) = (inodes.get(&arguments["ip"]), clusters.get(&arguments["cparent"]));
        let returned = |error: i32| drop(self.call("returned", object! {"error": error}));
        match name {
            "resolve" => P::resolve(&cluster()),
            "ref" => P::r#ref(below, &cluster()),
            "drop" => P::drop(below, &cluster()),
            "wait" => P::wait(below, &cluster()),
            "unlock" => P::unlock(below, &cluster()),
            "lookup_done" => P::lookup_done(below, cparent_or_none.as_deref()),
            "set_chainflags" => P::set_chainflags(&cluster(), flags()),
            "clr_chainflags" => P::clr_chainflags(&cluster(), flags()),
            "setflush" => P::setflush(below, &cluster()),
            "setmethod_check" => P::setmethod_check(&cluster(), number("check_algo") as u8),
            "lock" => returned(P::lock(below, &cluster(), number("how") as u32)),
            "modify" => returned(P::modify(below, &cluster(), flags())),
            "modsync" => returned(P::modsync(below, &cluster())),
            "resize" => {
                returned(P::resize(below, ip.as_deref(), &cparent(), &cluster(), number("nradix") as i32, flags()))
            }
            "rename" => returned(P::rename(below, &cparent(), &cluster(), flags(), read_blockref(&arguments["bref"]))),
            "delete" => returned(P::delete(below, cparent_or_none.as_deref(), &cluster(), flags())),
            _ => return Some(self.result_of(name, arguments)),
        }
        None
    }

    fn result_of(self: &Rc<Self>, name: &str, arguments: &Json) -> Json {
        let (below, world @ World { chains, clusters, inodes, .. }) = (&**self, &self.world);
        let (cluster, cparent) = (|| clusters.at(&arguments["cluster"]), || clusters.at(&arguments["cparent"]));
        let (number, flags) = (|name| arguments[name].number(), || arguments["flags"].number() as u32);
        let key = |name| number(name) as u64;
        let cluster_or_null = |cluster: Option<Rc<Cluster>>| clusters.number(cluster.as_deref());
        let found = |(cluster, key_next)| object! {"cluster": cluster_or_null(cluster), "key_next": key_next};
        match name {
            "from_chain" => clusters.number(&*P::from_chain(below, &chains.at(&arguments["chain"]))),
            "copy" => clusters.number(&*P::copy(below, &cluster())),
            "modify_ip" => world.owner(P::modify_ip(below, &inodes.at(&arguments["ip"]), &cluster(), flags())),
            "lookup_init" => cluster_or_null(P::lookup_init(below, &cparent(), flags())),
            "lookup" => found(P::lookup(below, &cparent(), key("key_next"), key("key_beg"), key("key_end"), flags())),
            "next" => {
                found(P::next(below, &cparent(), &cluster(), key("key_next"), key("key_beg"), key("key_end"), flags()))
            }
            "parent" => clusters.number(&*P::parent(below, &cluster())),
            "create" => {
                let (keybits, r#type, bytes) = (number("keybits") as u8, number("type") as u8, number("bytes") as u32);
                let element = Element { key: key("key"), keybits, r#type, bytes };
                let supplied = clusters.get(&arguments["cluster"]);
                let (error, created) = P::create(below, &cparent(), supplied, element, flags());
                object! {"error": error, "cluster": cluster_or_null(created)}
            }
            "move" => {
                let (source, target) = (clusters.at(&arguments["source"]), clusters.at(&arguments["target"]));
                let bref = read_blockref(&arguments["bref"]).unwrap_or_else(|| unexpected_input());
                P::r#move(below, &source, &target, &cluster(), flags(), bref).into()
            }
            "snapshot" => P::snapshot(below, &cluster(), arguments["name"].text()).into(),
            "load_async" => self.load(&cluster()),
            "type" => P::r#type(&cluster()).into(),
            "modified" => u8::from(P::modified(&cluster())).into(),
            "bref" => P::bref(&cluster()).into(),
            "rdata" => world.owner(P::rdata(&cluster())),
            "wdata" => world.owner(P::wdata(&cluster())),
            "need_resize" => u8::from(P::need_resize(&cluster(), number("bytes") as u32)).into(),
            "isunlinked" => if P::isunlinked(&cluster()) { ChainFlag::UNLINKED } else { 0 }.into(),
            _ => unexpected_input(),
        }
    }

    /// Perform a load, and end its reads. The result is its control block before any read has ended.
    fn load(self: &Rc<Self>, cluster: &Rc<Cluster>) -> Json {
        const PTR: usize = 0xA5A5;
        let has_returned = Rc::new(Cell::new(false));
        let (oracle, is_late) = (Rc::downgrade(self), has_returned.clone());
        let callback: Callback = Rc::new(move |_, iocb| {
            let oracle = oracle.upgrade().expect("the callback belongs to an earlier test case");
            let (function, fields) = match is_late.get() {
                true => ("delivered", object! {"error": iocb.error.get(), "ptr_ok": iocb.ptr == PTR}),
                false => ("callback", object! {"cluster": oracle.world.clusters.number(&*iocb.cluster)}),
            };
            oracle.call(function, oracle.world.source_of(iocb).with(fields));
        });
        let iocb = P::load_async(&**self, cluster, callback.clone(), PTR);
        has_returned.set(true);
        let result = self.world.source_of(&iocb).with(object! {
            "cluster": self.world.clusters.number(&*iocb.cluster), "flags": 0, "error": iocb.error.get(),
            "dio_null": iocb.dio.is(None), "ptr_ok": iocb.ptr == PTR,
            "callback_ok": Rc::ptr_eq(&iocb.callback, &callback)
        });
        for (iocb, bytes) in std::iter::from_fn(|| self.reads.borrow_mut().pop_front()) {
            match self.call("io_done", object! {})["error"].number() {
                0 => iocb.dio.set(Some(Rc::new(Data::new(vec![0; bytes])))),
                error => iocb.error.set(error as i32),
            }
            (iocb.callback)(&**self, &iocb);
        }
        result
    }

    fn call(&self, function: &str, arguments: Json) -> Json {
        let World { pmps, chains, .. } = &self.world;
        let marks = pmps.records(|pfs| Some(pfs.behind.get()).filter(|marks| !marks.is_empty()));
        let effects = ask(self.run, function, arguments, marks);
        self.world.add_chains(&effects["new"]);
        for change in effects["set"].items().iter().map(Json::items) {
            self.world.set_field(&chains.at(&change[0]), change[1].text(), &change[2]);
        }
        for change in effects["data"].items().iter().map(Json::items) {
            self.world.set_field(&chains.at(&change[0]), "data", &change[1]);
        }
        effects["disconnects"].slots().for_each(|slot| P::disconnect(&pmps.at(&0.into()), slot));
        effects
    }

    fn call_on(&self, function: &str, chain: &Chain, arguments: Json) -> Json {
        self.call(function, object! {"chain": self.world.chains.number(chain)}.with(arguments))
    }

    /// Make a call that may move the parent.
    fn call_under(&self, function: &str, parent: &Item, arguments: Json) -> Json {
        let chains = &self.world.chains;
        let effects = self.call(function, object! {"parent": chains.link(&parent.chain)}.with(arguments));
        if let Some(moved) = effects.find("parent") {
            parent.chain.set(chains.get(moved));
        }
        if let Some(cache) = effects.find("cache") {
            parent.cache_index.set(cache.number() as i32);
        }
        effects
    }

    /// Call lookup, or next, which releases the previous chain.
    fn search(&self, parent: &Item, previous: Option<&Chain>, keys: [u64; 3], flags: u32) -> Found<Chain> {
        let ([key_next, key_beg, key_end], cache) = (keys, parent.cache_index.get());
        let range =
            object! {"key_next": key_next, "key_beg": key_beg, "key_end": key_end, "cache": cache, "flags": flags};
        let effects = match previous {
            None => self.call_under("chain_lookup", parent, range),
            Some(chain) => {
                self.call_under("chain_next", parent, range.with(object! {"chain": self.world.chains.number(chain)}))
            }
        };
        let (found, locks) = (self.world.chains.get(&effects["ret"]), i32::from(flags & Lookup::NOLOCK == 0));
        previous.inspect(|chain| count(chain, -1, -locks));
        (
            found.inspect(|chain| count(chain, 1, locks)),
            effects.find("key_next").map_or(key_next, |key| key.number() as u64),
        )
    }
}

fn count(chain: &Chain, references: i32, locks: i32) {
    chain.refs.set(chain.refs.get() + references);
    chain.locks.set(chain.locks.get() + locks);
}

impl<P: Port + 'static> Below for Oracle<P> {
    fn kmalloc(&self) -> Rc<Cluster> {
        let cluster = self.world.clusters.add(Cluster::default());
        self.call("kmalloc", object! {"cluster": self.world.clusters.number(&*cluster)});
        cluster
    }
    fn kfree(&self, cluster: &Cluster) {
        self.world.freed.borrow_mut().push(self.world.clusters.number(cluster));
        self.call("kfree", object! {"cluster": self.world.clusters.number(cluster)});
    }
    fn kprintf(&self, message: &str, chains: &[(&str, Option<Rc<Chain>>)]) {
        let chains = chains.iter().map(|(name, chain)| (name.to_string(), self.world.chains.number(chain.as_deref())));
        self.call("kprintf", object! {"msg": message}.with(Json::Object(chains.collect())));
    }
    fn tsleep(&self, ident: Option<&Chain>, ticks: u32) {
        self.call("tsleep", object! {"ident": self.world.chains.number(ident), "ticks": ticks});
    }
    fn chain_ref(&self, chain: &Chain) {
        count(chain, 1, 0);
        self.call_on("chain_ref", chain, object! {});
    }
    fn chain_drop(&self, chain: &Chain) {
        count(chain, -1, 0);
        self.call_on("chain_drop", chain, object! {});
    }
    fn chain_lock(&self, chain: &Chain, how: u32) {
        count(chain, i32::from(how & Resolve::NOREF == 0), 1);
        self.call_on("chain_lock", chain, object! {"how": how});
    }
    fn chain_unlock(&self, chain: &Chain) {
        count(chain, -1, -1);
        self.call_on("chain_unlock", chain, object! {});
    }
    fn chain_setflush(&self, chain: &Chain) {
        self.call_on("chain_setflush", chain, object! {});
    }
    fn chain_lookup(&self, parent: &Item, key_next: u64, key_beg: u64, key_end: u64, flags: u32) -> Found<Chain> {
        self.search(parent, None, [key_next, key_beg, key_end], flags)
    }
    fn chain_next(&self, parent: &Item, chain: &Chain, next: u64, beg: u64, end: u64, flags: u32) -> Found<Chain> {
        self.search(parent, Some(chain), [next, beg, end], flags)
    }
    fn chain_create(&self, parent: &Item, child: &Item, pmp: Option<&Pfs>, element: Element, flags: u32) -> i32 {
        let arguments = object! {
            "chain": self.world.chains.link(&child.chain), "pmp": self.world.pmps.number(pmp), "key": element.key,
            "keybits": element.keybits, "type": element.r#type, "bytes": element.bytes, "flags": flags
        };
        let effects = self.call_under("chain_create", parent, arguments);
        if let Some(created) = self.world.chains.get(&effects["chain"]) {
            count(&created, 1, 1);
            child.chain.set(Some(created));
        }
        effects["ret"].number() as i32
    }
    fn chain_rename(&self, parent: &Item, chain: &Chain, flags: u32, bref: Option<Blockref>) {
        let chain = self.world.chains.number(chain);
        self.call_under("chain_rename", parent, object! {"chain": chain, "flags": flags, "bref": bref});
    }
    fn chain_delete(&self, parent: &Chain, chain: &Chain, flags: u32) {
        self.call_on("chain_delete", chain, object! {"parent": self.world.chains.number(parent), "flags": flags});
    }
    fn has_room(&self, chain: &Chain, is_delete: bool) -> bool {
        self.call_on("has_room", chain, object! {"is_delete": is_delete})["ret"] == Json::Bool(true)
    }
    fn chain_modify(&self, chain: &Chain, flags: u32) {
        self.call_on("chain_modify", chain, object! {"flags": flags});
    }
    fn chain_resize(&self, ip: Option<&Inode>, parent: &Chain, chain: &Chain, nradix: i32, flags: u32) {
        let (ip, parent) = (self.world.inodes.number(ip), self.world.chains.number(parent));
        self.call_on("chain_resize", chain, object! {"ip": ip, "parent": parent, "nradix": nradix, "flags": flags});
    }
    fn flush(&self, chain: &Chain) {
        self.call_on("flushing", chain, object! {"bref": chain.bref.get(), "data": runs_of(chain)});
        self.call_on("flush", chain, object! {});
    }
    fn inode_create(&self, hmp: usize, name: &str, flags: u32) -> Option<(Rc<Inode>, Rc<Cluster>)> {
        let directory = object! {
            "dip": format!("iroot:{hmp}").as_str(), "va_type": 2, "va_mode": 0o755, "name_len": name.len(),
            "cluster": Json::Null, "flags": flags
        };
        let effects = self.call("inode_create", directory);
        let ip = self.world.inodes.get(&effects["ip"])?;
        Some((ip, self.world.clusters.add(self.world.read_cluster(&effects["cluster"]))))
    }
    fn inode_repoint(&self, ip: &Inode, cluster: &Cluster) {
        let (ip, cluster) = (self.world.inodes.number(ip), self.world.clusters.number(cluster));
        self.call("inode_repoint", object! {"ip": ip, "pip": Json::Null, "cluster": cluster});
    }
    fn inode_unlock_ex(&self, ip: &Inode, cluster: &Cluster) {
        let World { inodes, clusters, .. } = &self.world;
        self.call("inode_unlock_ex", object! {"ip": inodes.number(ip), "cluster": clusters.number(cluster)});
        P::unlock(self, cluster);
    }
    fn vsetisdirty(&self, ip: &Inode) {
        self.call("vsetisdirty", object! {"ip": self.world.inodes.number(ip)});
    }
    fn uuidgen(&self, chain: &Chain, offset: usize) {
        let byte = self.call_on("uuidgen", chain, object! {"offset": offset, "count": 1})["byte"].number() as u8;
        if let Some(data) = chain.data.get() {
            data.borrow_mut()[offset..offset + PFS_CLID.len()].fill(byte);
        }
    }
    fn dirhash(&self, name: &str) {
        self.call("dirhash", object! {"name_len": name.len()});
    }
    fn adjreadcounter(&self, chain: &Chain) {
        self.call_on("adjreadcounter", chain, object! {"bytes": chain.bytes.get()});
    }
    fn io_getblk(&self, chain: &Chain, iocb: &Rc<Iocb>) {
        let block = object! {"hmp": chain.hmp.get(), "data_off": chain.bref.get().data_off, "bytes": chain.bytes.get()};
        self.call("io_getblk", block.with(object! {"cluster": self.world.clusters.number(&*iocb.cluster)}));
        self.reads.borrow_mut().push_back((iocb.clone(), chain.bytes.get() as usize));
    }
}

// ---- The objects of a test case. Messages refer to each by its number.

/// A cluster that was freed before this operation leaves a gap.
struct Table<T>(RefCell<Vec<Option<Rc<T>>>>);

impl<T> Table<T> {
    fn new(objects: impl IntoIterator<Item = T>) -> Self {
        Table(RefCell::new(objects.into_iter().map(|object| Some(Rc::new(object))).collect()))
    }
    fn add(&self, object: T) -> Rc<T> {
        let object = Rc::new(object);
        self.0.borrow_mut().push(Some(object.clone()));
        object
    }
    fn get(&self, number: &Json) -> Option<Rc<T>> {
        self.0.borrow().get(number.index()?)?.clone()
    }
    fn at(&self, number: &Json) -> Rc<T> {
        self.get(number).expect("the test case has a null pointer, which the repaired operations never get")
    }
    fn number<'a>(&self, object: impl Into<Option<&'a T>>) -> Json
    where
        T: 'a,
    {
        let Some(object) = object.into() else { return Json::Null };
        let number = self.0.borrow().iter().position(|known| known.as_ref().map(Rc::as_ptr) == Some(object));
        number.unwrap_or_else(|| panic!("this {} is not from the layers below", std::any::type_name::<T>())).into()
    }
    fn link(&self, link: &Link<T>) -> Json {
        self.number(link.get().as_deref())
    }
    /// Return a record by number for each object that has one.
    fn records<R: Into<Json>>(&self, record_of: impl Fn(&T) -> Option<R>) -> Json {
        let objects = self.0.borrow();
        let record = |number: usize| Some((number.to_string(), record_of(objects[number].as_ref()?)?.into()));
        Json::Object((0..objects.len()).filter_map(record).collect())
    }
}

struct World {
    pmps: Table<Pfs>,
    inodes: Table<Inode>,
    chains: Table<Chain>,
    clusters: Table<Cluster>,
    freed: RefCell<Vec<Json>>,
}

impl World {
    fn read(record: &Json) -> World {
        let inode = |ip: &Json| Inode {
            has_vnode: ip["vp"] == Json::Bool(true),
            flags: Cell::new(ip["flags"].number() as u32),
        };
        let world = World {
            pmps: Table::new(record["pmps"].items().iter().map(read_pfs)),
            inodes: Table::new(record["inodes"].items().iter().map(inode)),
            chains: Table::new([]),
            clusters: Table::new([]),
            freed: RefCell::default(),
        };
        if let Some(pfs) = world.pmps.get(&0.into()) {
            pfs.unflushed.set(record["unflushed"].slots().collect());
        }
        world.add_chains(&record["chains"]);
        for number in 0..record["next_cluster"].number() {
            let cluster = record["clusters"].find(&number.to_string()).map(|fields| world.read_cluster(fields));
            world.clusters.0.borrow_mut().push(cluster.map(Rc::new));
        }
        world
    }

    /// New chains may be each other's parents, so all exist before any is filled in.
    fn add_chains(&self, records: &Json) {
        let chains: Vec<_> = records.items().iter().map(|_| self.chains.add(Chain::default())).collect();
        for (chain, record) in chains.iter().zip(records.items()) {
            record.fields().iter().for_each(|(name, value)| self.set_field(chain, name, value));
        }
    }

    fn set_field(&self, chain: &Chain, name: &str, value: &Json) {
        match name {
            "bytes" => chain.bytes.set(value.number() as u32),
            "flags" => chain.flags.set(value.number() as u32),
            "error" => chain.error.set(value.number() as i32),
            "parent" => chain.parent.set(self.chains.get(value)),
            "hmp" => chain.hmp.set(value.index()),
            "pmp" => chain.pmp.set(self.pmps.get(value)),
            "refs" => chain.refs.set(value.number() as i32),
            "locks" => chain.locks.set(value.number() as i32),
            "data" => chain.data.set((*value != Json::Null).then(|| Rc::new(read_data(value)))),
            _ => chain.bref.set(with_field(chain.bref.get(), name, value)),
        }
    }

    /// The record names the focus by its chain. One that is no member plays no part in the repaired operations.
    fn read_cluster(&self, record: &Json) -> Cluster {
        let (cluster, slots, focus) = (Cluster::default(), record["slots"].items(), &record["focus"]);
        for ((item, chain), cache) in cluster.array.iter().zip(slots).zip(record["cache"].items()) {
            item.chain.set(self.chains.get(chain));
            item.cache_index.set(cache.number() as i32);
        }
        cluster.pmp.set(self.pmps.get(&record["pmp"]));
        cluster.refs.set(record["refs"].number() as i32);
        cluster.flags.set(record["flags"].number() as u32);
        cluster.error.set(record["error"].number() as i32);
        cluster.ddflag.set(record["ddflag"].number() != 0);
        cluster.nchains.set(record["nchains"].number() as usize);
        cluster.focus.set(slots.iter().position(|chain| chain == focus && *focus != Json::Null));
        cluster
    }

    /// Return all objects. The oracle finds the changes itself.
    fn state(&self) -> Json {
        let freed = self.freed.borrow();
        let is_live = |cluster: &Cluster| !freed.contains(&self.clusters.number(cluster));
        object! {
            "chains": self.chains.records(|chain| Some(self.chain_record(chain))),
            "clusters": self.clusters.records(|cluster| is_live(cluster).then(|| self.cluster_record(cluster))),
            "freed": Json::List(freed.clone()),
            "inodes": self.inodes.records(|ip| Some(ip.flags.get())),
            "behind": self.pmps.records(|pfs| Some(pfs.behind.get()))
        }
    }

    fn chain_record(&self, chain: &Chain) -> Json {
        Json::from(chain.bref.get()).with(object! {
            "bytes": chain.bytes.get(), "flags": chain.flags.get(), "error": chain.error.get(), "hmp": chain.hmp.get(),
            "parent": self.chains.link(&chain.parent), "pmp": self.pmps.link(&chain.pmp), "refs": chain.refs.get(),
            "locks": chain.locks.get(), "data": runs_of(chain)
        })
    }

    fn cluster_record(&self, cluster: &Cluster) -> Json {
        object! {
            "pmp": self.pmps.link(&cluster.pmp), "refs": cluster.refs.get(), "flags": cluster.flags.get(),
            "error": cluster.error.get(), "ddflag": u8::from(cluster.ddflag.get()), "nchains": cluster.nchains.get(),
            "focus": cluster.focus.get().map(|slot| self.chains.link(&cluster.array[slot].chain)),
            "slots": cluster.array.iter().map(|item| self.chains.link(&item.chain)).collect::<Json>(),
            "cache": cluster.array.iter().map(|item| item.cache_index.get()).collect::<Json>()
        }
    }

    /// Data is written as the number of its chain.
    fn owner(&self, data: Option<Rc<Data>>) -> Json {
        let Some(data) = data else { return Json::Null };
        let has_it = |chain: &Option<Rc<Chain>>| chain.as_ref().is_some_and(|chain| chain.data.is(Some(&data)));
        self.chains.0.borrow().iter().position(has_it).expect("the result is not the data of a chain").into()
    }

    fn source_of(&self, iocb: &Iocb) -> Json {
        object! {"chain": self.chains.link(&iocb.chain), "lbase": iocb.lbase.get()}
    }
}

fn read_pfs(record: &Json) -> Pfs {
    Pfs {
        types: std::array::from_fn(|slot| record["types"].items()[slot].number() as u8),
        nmasters: record["nmasters"].number() as usize,
        behind: Cell::new(record["behind"].slots().collect()),
        tid: Cell::new(record.find("tid").map_or(0, Json::number) as u64),
        unflushed: Cell::new(record["unflushed"].slots().collect()),
        dropped: Cell::new(record["dropped"].slots().collect()),
        is_new: Cell::new(record["is_new"] == Json::Bool(true)),
    }
}

fn read_blockref(record: &Json) -> Option<Blockref> {
    let Json::Object(fields) = record else { return None };
    Some(fields.iter().fold(Blockref::default(), |bref, (name, value)| with_field(bref, name, value)))
}

fn with_field(mut bref: Blockref, name: &str, value: &Json) -> Blockref {
    match name {
        "type" => bref.r#type = value.number() as u8,
        "methods" => bref.methods = value.number() as u8,
        "copyid" => bref.copyid = value.number() as u8,
        "keybits" => bref.keybits = value.number() as u8,
        "vradix" => bref.vradix = value.number() as u8,
        "bflags" => bref.bflags = value.number() as u8,
        "key" => bref.key = value.number() as u64,
        "mirror_tid" => bref.mirror_tid = value.number() as u64,
        "modify_tid" => bref.modify_tid = value.number() as u64,
        "data_off" => bref.data_off = value.number() as u64,
        _ => unexpected_input(),
    }
    bref
}

/// Data is written as runs, each with a count and a byte.
fn read_data(runs: &Json) -> Data {
    let mut bytes = Vec::new();
    for run in runs.items().iter().map(Json::items) {
        bytes.resize(bytes.len() + run[0].number() as usize, run[1].number() as u8);
    }
    Data::new(bytes)
}

fn runs_of(chain: &Chain) -> Option<Json> {
    let run = |bytes: &[u8]| Json::from_iter([bytes.len(), bytes[0].into()]);
    chain.data.get().map(|data| data.borrow().chunk_by(u8::eq).map(run).collect())
}

// ---- JSON Lines

#[derive(Clone, PartialEq)]
enum Json {
    Null,
    Bool(bool),
    Number(i128),
    Text(String),
    List(Vec<Json>),
    Object(Vec<(String, Json)>),
}

macro_rules! object {
    ($($key:literal: $value:expr),*) => { Json::Object(vec![$(($key.to_string(), Json::from($value))),*]) };
}
use object;

macro_rules! json_from {
    ($($($type:ty),+ => $convert:expr;)*) => {$($(
        impl From<$type> for Json {
            fn from(value: $type) -> Json {
                let convert: fn($type) -> Json = $convert;
                convert(value)
            }
        }
    )+)*};
}

json_from! {
    bool => Json::Bool;
    i128 => Json::Number;
    u8, u32, u64, usize, i32 => |number| Json::Number(number as i128);
    &str => |text| Json::Text(text.to_string());
    Slots => |slots| slots.iter().collect();
    Blockref => |bref| object! {
        "type": bref.r#type, "methods": bref.methods, "copyid": bref.copyid, "keybits": bref.keybits,
        "vradix": bref.vradix, "bflags": bref.bflags, "key": bref.key, "mirror_tid": bref.mirror_tid,
        "modify_tid": bref.modify_tid, "data_off": bref.data_off
    };
}

impl<T: Into<Json>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Json {
        value.map_or(Json::Null, T::into)
    }
}

impl<T: Into<Json>> FromIterator<T> for Json {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Json {
        Json::List(items.into_iter().map(T::into).collect())
    }
}

/// An absent field is null, and null counts as an empty list or object.
impl std::ops::Index<&str> for Json {
    type Output = Json;
    fn index(&self, key: &str) -> &Json {
        self.find(key).unwrap_or(&Json::Null)
    }
}

impl Json {
    fn items(&self) -> &[Json] {
        let Json::List(items) = self else { return &[] };
        items
    }
    fn fields(&self) -> &[(String, Json)] {
        let Json::Object(fields) = self else { return &[] };
        fields
    }
    fn text(&self) -> &str {
        let Json::Text(text) = self else { unexpected_input() };
        text
    }
    fn number(&self) -> i128 {
        let Json::Number(number) = self else { unexpected_input() };
        *number
    }
    fn index(&self) -> Option<usize> {
        matches!(self, Json::Number(_)).then(|| self.number() as usize)
    }
    fn slots(&self) -> impl Iterator<Item = usize> + '_ {
        self.items().iter().filter_map(Json::index)
    }
    fn find(&self, key: &str) -> Option<&Json> {
        self.fields().iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }
    /// Join two objects.
    fn with(self, more: Json) -> Json {
        Json::Object([self.fields(), more.fields()].concat())
    }
}

impl std::fmt::Display for Json {
    fn fmt(&self, output: &mut std::fmt::Formatter) -> std::fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        match self {
            Json::Null => write!(output, "null"),
            Json::Bool(truth) => write!(output, "{truth}"),
            Json::Number(number) => write!(output, "{number}"),
            Json::Text(text) => {
                write!(output, "\"")?;
                text.chars().try_for_each(|letter| match letter {
                    '"' | '\\' | '\0'..='\x1F' => write!(output, "\\u{:04x}", letter as u32),
                    _ => write!(output, "{letter}"),
                })?;
                write!(output, "\"")
            }
            Json::List(items) => {
                write!(output, "[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(output, "{}{item}", comma(index))?;
                }
                write!(output, "]")
            }
            Json::Object(fields) => {
                write!(output, "{{")?;
                for (index, (key, value)) in fields.iter().enumerate() {
                    write!(output, "{}\"{key}\":{value}", comma(index))?;
                }
                write!(output, "}}")
            }
        }
    }
}

/// The rest of a line.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    /// Consume a token if it comes next.
    fn accept(&mut self, token: &str) -> Option<()> {
        self.0 = self.0.trim_start().strip_prefix(token)?;
        Some(())
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let taken = self.0.get(..bytes)?;
        self.0 = &self.0[bytes..];
        Some(taken)
    }

    fn value(&mut self) -> Option<Json> {
        self.0 = self.0.trim_start();
        match self.0.chars().next()? {
            '{' => self.items("{", "}", Parser::field).map(Json::Object),
            '[' => self.items("[", "]", Parser::value).map(Json::List),
            '"' => self.text().map(Json::Text),
            'n' => self.accept("null").and(Some(Json::Null)),
            't' => self.accept("true").and(Some(Json::Bool(true))),
            'f' => self.accept("false").and(Some(Json::Bool(false))),
            _ => self.take(self.0.find([',', ']', '}'])?)?.trim_end().parse().ok().map(Json::Number),
        }
    }

    fn field(&mut self) -> Option<(String, Json)> {
        let key = self.text()?;
        self.accept(":")?;
        Some((key, self.value()?))
    }

    fn items<T>(&mut self, opening: &str, closing: &str, item: fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        self.accept(opening)?;
        while self.accept(closing).is_none() {
            items.push(item(self)?);
            self.accept(",");
        }
        Some(items)
    }

    /// The oracle sends UTF-8, and escapes only ASCII characters.
    fn text(&mut self) -> Option<String> {
        let mut text = String::new();
        self.accept("\"")?;
        loop {
            text += self.take(self.0.find(['"', '\\'])?)?;
            if self.take(1)? == "\"" {
                return Some(text);
            }
            text.push(match self.take(1)? {
                "u" => char::from_u32(u32::from_str_radix(self.take(4)?, 16).ok()?)?,
                letter => "\"\\/\x08\x0C\n\r\t".chars().nth("\"\\/bfnrt".find(letter)?)?,
            });
        }
    }
}

fn receive() -> Json {
    let mut line = String::new();
    match std::io::stdin().read_line(&mut line) {
        Ok(0) => exit("the oracle exited without sending stop"),
        _ => Parser(&line).value().unwrap_or_else(|| unexpected_input()),
    }
}

fn send(message: Json) {
    let line = format!("{message}\n"); // one write, which its line end flushes
    if std::io::Write::write_all(&mut std::io::stdout(), line.as_bytes()).is_err() {
        exit("the oracle exited without sending stop");
    }
}

fn unexpected_input() -> ! {
    exit("unexpected input; run this program with hammer2-cluster conform")
}

fn exit(reason: &str) -> ! {
    eprintln!("hammer2_conform.rs: {reason}");
    std::process::exit(2)
}
