//! Programs see the same CPU on every host. `processor.txt` pins it, so each computer that runs
//! these tests checks its own way of hiding the real one.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::arch::{asm, naked_asm};

use protosim_kernel::Config;
use protosim_linux::{Doubt, Host, Options};

use crate::common::{self, machine_with};
use crate::{Guest, Test, named, run};

pub(crate) const TESTS: &[Test] = named![
    cpu_is_the_same_on_every_host,
    random_instructions_follow_the_seed,
    executable_on_the_simulated_disk_is_patched,
    generated_code_sees_the_simulated_cpu,
    equal_bytes_in_constants_and_tables_stay,
    file_that_checks_itself_is_named,
    interpreter_gets_no_breakpoint,
];
pub(crate) const GUESTS: &[Guest] = named![examine, draw, generate, look_alikes, interpret];

fn output(guest: &str, seed: u64) -> String {
    run(&mut machine_with(Options::default(), seed), &[guest])
}

/// The output of a shell command, whose `$0` is this executable.
fn shell(host: &Host, command: &str) -> String {
    let config =
        Config { visible: vec![common::directory()], ..Config::new("one", [10, 0, 0, 1].into()) };
    let mut machine = host.machine(config, 0).unwrap();
    let job = common::start(&mut machine, &["sh", "-c", command, &common::executable()]);
    common::finish(&mut machine, job)
}

fn examine(_: &[String]) {
    for leaf in (0..0x20).chain(0x4000_0000..0x4000_0002).chain(0x8000_0000..0x8000_0020) {
        for subleaf in 0..if matches!(leaf, 4 | 7 | 0xd) { 20 } else { 1 } {
            let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
            if eax | ebx | ecx | edx != 0 {
                println!("cpuid {leaf:08x}.{subleaf} {eax:08x} {ebx:08x} {ecx:08x} {edx:08x}");
            }
        }
    }
    let [mut xgetbv, mut rdpid, mut lsl, mut rdtscp] = [u64::MAX; 4];
    unsafe {
        asm!("xgetbv", in("ecx") 0, inout("rax") xgetbv, out("edx") _);
        asm!("rdpid r9", inout("r9") rdpid);
        asm!("lsl {:e}, {:e}", inout(reg) lsl, in(reg) 0x7b);
        asm!("rdtscp", inout("rcx") rdtscp, out("eax") _, out("edx") _);
    }
    println!("xgetbv {xgetbv} rdpid {rdpid} lsl {lsl} rdtscp {rdtscp}");
    let auxiliary = [libc::AT_HWCAP2, libc::AT_MINSIGSTKSZ];
    println!("auxv {:?}", auxiliary.map(|key| unsafe { libc::getauxval(key) }));
    println!("libc's cache {}", unsafe { libc::sysconf(libc::_SC_LEVEL2_CACHE_SIZE) });
}

fn cpu_is_the_same_on_every_host() {
    let doubts = Host::new(Options::default()).unwrap().doubts();
    let seen = output("examine", 0);
    // A host that lacks a feature must say so.
    assert_eq!(seen == include_str!("processor.txt"), doubts.is_empty(), "{doubts:?}\n{seen}");
}

fn draw(_: &[String]) {
    let [mut wide, mut half, mut narrow] = [u64::MAX; 3];
    let is_ready: u8;
    unsafe {
        asm!("rdrand r10", "rdseed esi", "clc", "rdrand dx", "setc {}", out(reg_byte) is_ready,
            inout("r10") wide, inout("rsi") half, inout("rdx") narrow);
    }
    assert_eq!((is_ready, half >> 32, narrow | 0xffff), (1, 0, u64::MAX));
    assert_ne!(wide as u32, half as u32);
    println!("drawn {wide} {half} {narrow}");
}

fn random_instructions_follow_the_seed() {
    let first = output("draw", 1);
    assert!(first.starts_with("drawn"), "{first}");
    assert_eq!(first, output("draw", 1));
    assert_ne!(first, output("draw", 2));
}

fn executable_on_the_simulated_disk_is_patched() {
    let host = Host::new(Options::default()).unwrap();
    assert_eq!(shell(&host, "cp $0 copy && ./copy guest examine"), output("examine", 0));
}

/// As the JVM does, it writes code to a page in which other code has run already.
fn generate(_: &[String]) {
    // pushf; push ALIGNMENT_CHECK; popf; pushf; pop rax; popf; ret
    const FLAGS: &[u8] = &[0x9c, 0x68, 0, 0, 4, 0, 0x9d, 0x9c, 0x58, 0x9d, 0xc3];
    const MODEL: &[u8] = &[0x53, 0xb8, 1, 0, 0, 0, 0x0f, 0xa2, 0x5b, 0xc3]; // cpuid(1).eax
    const LONG_LOOP: &[u8] = &[0xb8, 0, 0, 0, 1, 0xff, 0xc8, 0x75, 0xfc, 0xc3];
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let page = unsafe { libc::mmap(std::ptr::null_mut(), 4096, 7, flags, -1, 0) }.cast::<u8>();
    let [flags, model, left] = [FLAGS, MODEL, LONG_LOOP].map(|code| unsafe {
        page.copy_from(code.as_ptr(), code.len());
        std::mem::transmute::<*mut u8, extern "C" fn() -> u32>(page)()
    });
    println!("trap flag {} model {model:x} left {left}", flags >> 8 & 1);
}

fn generated_code_sees_the_simulated_cpu() {
    assert_eq!(output("generate", 0), "trap flag 0 model 306c3 left 0\n");
}

/// Assembly without call frame information: a real `cpuid`, and a table with the same bytes.
#[unsafe(naked)]
extern "C" fn model_and_table() -> u64 {
    naked_asm!(
        "push rbx; mov eax, 1; cpuid; pop rbx",
        "shl rax, 32; or rax, [rip + 2f]; ret",
        ".fill 32, 1, 0",
        "2: .quad 0xa20f",
    )
}

fn look_alikes(_: &[String]) {
    let constant: u64;
    unsafe { asm!("movabs {}, 0xf0c70fd0010fa20f", out(reg) constant) };
    println!("{constant:x} {:x}", model_and_table());
}

fn equal_bytes_in_constants_and_tables_stay() {
    assert_eq!(output("look_alikes", 0), "f0c70fd0010fa20f 306c30000a20f\n");
}

fn file_that_checks_itself_is_named() {
    let host = Host::new(Options::default()).unwrap();
    let is_named = || host.doubts().iter().any(|doubt| matches!(doubt, Doubt::ChecksItself(_)));
    shell(&host, "$0 guest look_alikes");
    assert!(!is_named());
    shell(&host, "cp $0 copy; echo FIPS 'integrity' test >> copy; ./copy guest look_alikes");
    assert!(is_named());
}

fn interpret(_: &[String]) {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    std::thread::spawn(|| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        IS_DONE.store(true, SeqCst);
    });
    unsafe {
        asm!("lea {0}, [rip + 3f]", "2: jmp {0}", "3: cmp byte ptr [{1}], 0", "je 2b",
            out(reg) _, in(reg) IS_DONE.as_ptr());
    }
    println!("done at {:?}", std::time::Instant::now());
}

fn interpreter_gets_no_breakpoint() {
    let host = Host::new(Options::default()).unwrap();
    let [first, second] = [(); 2].map(|()| shell(&host, "$0 guest interpret"));
    assert!(first.starts_with("done") && first == second, "{first}{second}");
    assert_eq!(host.spin_loops(), []);
}
