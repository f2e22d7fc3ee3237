//! Host names.

use std::ffi::{CStr, c_char, c_int};
use std::net::{IpAddr, SocketAddr};
use std::ptr;

use libc::{addrinfo, sockaddr, sockaddr_storage};

use super::call_real;
use super::sockets::write_address;
use crate::kernel::names::Family;
use crate::kernel::with;

/// An entry of the list that `getaddrinfo` returns, with its address.
#[repr(C)]
struct Entry {
    info: addrinfo,
    address: sockaddr_storage,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    node: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
) -> c_int {
    let text = |text: *const c_char| {
        // SAFETY: the caller passes a text or nothing.
        let text = (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) });
        text.map(|text| text.to_string_lossy().into_owned())
    };
    let (name, port) = (text(node), text(service).map_or(Ok(0), |port| port.parse::<u16>()));
    // SAFETY: the caller passes hints or nothing.
    let kind = unsafe { hints.as_ref() }.map_or(libc::SOCK_STREAM, |hints| hints.ai_socktype);
    let found = with(|kernel| {
        let name = name.unwrap_or_else(|| "localhost".to_owned());
        let literal = name.parse::<IpAddr>().ok();
        literal.or_else(|| kernel.resolve(&name, Family::V4))
    });
    let Some(found) = found else {
        return call_real!(getaddrinfo: fn(
            node => *const c_char, service => *const c_char, hints => *const addrinfo,
            result => *mut *mut addrinfo
        ) -> c_int);
    };
    let (Some(ip), Ok(port)) = (found, port) else { return libc::EAI_NONAME };
    // SAFETY: zero is a valid value of every field.
    let mut entry: Box<Entry> = Box::new(unsafe { std::mem::zeroed() });
    let mut size = 0;
    let place: *mut sockaddr = ptr::from_mut(&mut entry.address).cast();
    // SAFETY: the entry has room for any address.
    unsafe { write_address(SocketAddr::new(ip, port), place, &raw mut size) };
    entry.info.ai_family = if ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    entry.info.ai_socktype = if kind == 0 { libc::SOCK_STREAM } else { kind };
    entry.info.ai_addrlen = size;
    entry.info.ai_addr = place;
    // SAFETY: the caller passes a place for the list.
    unsafe { result.write(Box::into_raw(entry).cast()) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn freeaddrinfo(list: *mut addrinfo) {
    // SAFETY: the caller passes a list of `getaddrinfo`.
    let is_own = unsafe { list.as_ref() }.is_some_and(|info| {
        let address = ptr::from_ref(info).wrapping_add(1).cast::<sockaddr>();
        ptr::eq(info.ai_addr, address)
            && info.ai_canonname.is_null()
            && info.ai_next.is_null()
            && info.ai_flags == 0
            && with(|_| ()).is_some()
    });
    if is_own {
        // SAFETY: the first entry of a list of this crate is an `Entry`.
        drop(unsafe { Box::from_raw(list.cast::<Entry>()) });
    } else {
        call_real!(freeaddrinfo: fn(list => *mut addrinfo) -> ());
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gethostname(name: *mut c_char, size: usize) -> c_int {
    let Some(text) = with(|kernel| kernel.name_of(kernel.me)) else {
        return call_real!(gethostname: fn(name => *mut c_char, size => usize) -> c_int);
    };
    // SAFETY: the caller passes a buffer of this size.
    let name = unsafe { super::buffer(name.cast(), size) };
    let text = text.as_bytes();
    let count = text.len().min(size.saturating_sub(1));
    name[..count].copy_from_slice(&text[..count]);
    if let Some(end) = name.get_mut(count) {
        *end = 0;
    }
    0
}
