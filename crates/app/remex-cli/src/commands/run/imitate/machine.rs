//! Host name, addresses and environment variables of this machine. `remex-dialects` needs them to parse the command
//! lines of other stores.

use std::net::{IpAddr, UdpSocket};

use remex_dialects::Machine;

pub(super) struct ThisMachine;

impl Machine for ThisMachine {
    fn host_name(&self) -> String {
        let name = Some(remex::host_name()).filter(|name| !name.is_empty());
        name.unwrap_or_else(|| "localhost".to_owned())
    }

    fn owns_name(&self, name: &str) -> bool {
        // An address belongs to this machine if a socket can be bound to it.
        let is_local = |address: IpAddr| UdpSocket::bind((address, 0)).is_ok();
        remex_tls::dns::resolve_blocking(&format!("{name}:0")).is_ok_and(|addresses| {
            addresses.iter().any(|address| address.is_ipv4() && is_local(address.ip()))
        })
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok().filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owns_name_accepts_only_names_of_this_machine() {
        assert!(ThisMachine.owns_name("localhost") && ThisMachine.owns_name("127.0.0.1"));
        // 192.0.2.1 is reserved for documentation, so no machine has this address.
        assert!(!ThisMachine.owns_name("192.0.2.1"));
        assert!(!ThisMachine.owns_name(""));
    }
}
