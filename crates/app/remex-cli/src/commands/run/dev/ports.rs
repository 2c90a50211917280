//! The ports of the nodes, and a check that no port is used twice.

use std::fmt;
use std::str::FromStr;

use remex_dialects::Dialect;

use crate::terminal::exit::Failure;

/// Lowest port in a suggestion. Ports below 1024 belong to well-known services.
const SUGGESTED_MIN: u16 = 1024;

/// A start port and the distance to the port of the next node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) start: u16,
    pub(super) step: u16,
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (start, step) = text.split_once('+').unwrap_or((text, "1"));
        let number = |text: &str| text.parse::<u16>().ok().filter(|number| *number != 0);
        let range = number(start).zip(number(step)).map(|(start, step)| Self { start, step });
        range.ok_or_else(|| {
            "write PORT, or PORT+STEP where STEP is the distance to the port of the next node"
                .to_owned()
        })
    }
}

impl fmt::Display for Range {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            1 => write!(formatter, "{}", self.start),
            step => write!(formatter, "{}+{step}", self.start),
        }
    }
}

/// The purpose of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Clients,
    Peers,
    Dialect(Dialect),
}

impl Purpose {
    /// Returns the option that sets these ports.
    pub(super) fn option(self, range: Range) -> String {
        match self {
            Self::Clients => format!("--client-port {range}"),
            Self::Peers => format!("--peer-port {range}"),
            Self::Dialect(dialect) => format!("--dialect {dialect}={range}"),
        }
    }
}

impl fmt::Display for Purpose {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients => formatter.write_str("clients"),
            Self::Peers => formatter.write_str("peers"),
            Self::Dialect(dialect) => write!(formatter, "clients of {dialect}"),
        }
    }
}

/// The ports on which all nodes serve the same purpose, for example requests of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ports {
    pub(super) purpose: Purpose,
    /// The port of each node.
    pub(super) list: Vec<u16>,
    /// The distance between two ports, if an error message suggests other ports.
    pub(super) step: u16,
    /// The option or the file that sets these ports, for error messages.
    pub(super) origin: String,
}

impl Ports {
    /// Returns the ports that an option sets.
    ///
    /// # Errors
    /// Returns an error if a port would be above 65535.
    pub(super) fn from_option(purpose: Purpose, range: Range, nodes: u16) -> Result<Self, Failure> {
        Self::counted(purpose, range, nodes, purpose.option(range))
    }

    /// Returns one port per node, at equal distances.
    ///
    /// # Errors
    /// Returns an error if a port would be above 65535.
    pub(super) fn counted(
        purpose: Purpose,
        range: Range,
        nodes: u16,
        origin: String,
    ) -> Result<Self, Failure> {
        let Range { start, step } = range;
        let span = u32::from(step) * u32::from(nodes - 1);
        let last = u32::from(start) + span;
        let ports = (u32::from(start)..=last).step_by(usize::from(step)).map(u16::try_from);
        if let Ok(list) = ports.collect() {
            return Ok(Self { purpose, list, step, origin });
        }
        let message =
            format!("the ports for {purpose}, {start} to {last} ({origin}), exceed {}", u16::MAX);
        let highest = u32::from(u16::MAX).checked_sub(span);
        Err(Failure::usage(message).remedy(match highest {
            Some(highest) if highest >= u32::from(SUGGESTED_MIN) => {
                format!("use a first port of {highest} or less")
            }
            _ => "use a smaller distance between the ports, or fewer nodes".to_owned(),
        }))
    }

    fn shared_with(&self, other: &Self) -> Option<u16> {
        self.list.iter().copied().find(|port| other.list.contains(port))
    }

    /// Returns another range for these ports that does not overlap with the ports of `others`.
    fn free_range(&self, others: &[Self]) -> Option<Range> {
        let nodes = u16::try_from(self.list.len()).ok()?;
        let here = self.list.first().copied()?;
        (here..=u16::MAX).chain(SUGGESTED_MIN..here).find_map(|start| {
            let range = Range { start, step: self.step };
            let moved = Self::from_option(self.purpose, range, nodes).ok()?;
            others.iter().all(|other| moved.shared_with(other).is_none()).then_some(range)
        })
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.list.as_slice() {
            [first, .., last] if usize::from(last - first.min(last)) + 1 == self.list.len() => {
                write!(formatter, "{first} to {last}")?;
            }
            list => {
                let list: Vec<String> = list.iter().map(u16::to_string).collect();
                formatter.write_str(&list.join(", "))?;
            }
        }
        write!(formatter, " for {} ({})", self.purpose, self.origin)
    }
}

/// Checks that no port is used twice.
pub(super) fn check_overlap(all: &[Ports]) -> Result<(), Failure> {
    for (at, later) in all.iter().enumerate() {
        for earlier in &all[..at] {
            let Some(port) = later.shared_with(earlier) else { continue };
            let others: Vec<Ports> = all.iter().filter(|other| *other != later).cloned().collect();
            let remedy = match later.free_range(&others) {
                Some(range) => format!("try {}", later.purpose.option(range)),
                None => "use ports that are further apart, or fewer nodes".to_owned(),
            };
            let message = format!("the ports {earlier} and {later} overlap at {port}");
            return Err(Failure::usage(message).remedy(remedy));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(purpose: Purpose, start: u16, step: u16, nodes: u16) -> Ports {
        Ports::from_option(purpose, Range { start, step }, nodes).unwrap()
    }

    #[test]
    fn range_parses_port_with_optional_step() {
        assert_eq!("7777".parse(), Ok(Range { start: 7777, step: 1 }));
        assert_eq!("12380+10000".parse(), Ok(Range { start: 12_380, step: 10_000 }));
        for text in ["7777", "12380+10000"] {
            assert_eq!(text.parse::<Range>().unwrap().to_string(), text);
        }
        for wrong in ["", "0", "1+0", "65536", "1+", "+1", "1+1+1", "a"] {
            assert!(wrong.parse::<Range>().unwrap_err().contains("PORT+STEP"), "{wrong}");
        }
    }

    #[test]
    fn check_overlap_names_both_ranges_and_a_free_one() {
        let clients = ports(Purpose::Clients, 7777, 1, 3);
        let peers = ports(Purpose::Peers, 7779, 1, 3);
        let failure = check_overlap(&[clients.clone(), peers]).unwrap_err();
        assert_eq!(
            failure.message,
            "the ports 7777 to 7779 for clients (--client-port 7777) and 7779 to 7781 for peers \
             (--peer-port 7779) overlap at 7779; try --peer-port 7780"
        );
        check_overlap(&[clients, ports(Purpose::Peers, 7780, 1, 3)]).unwrap();
    }

    #[test]
    fn suggested_range_avoids_all_ports_and_keeps_the_step() {
        let dialect = Purpose::Dialect("raftexample".parse().unwrap());
        let kinds = [
            ports(Purpose::Clients, 7480, 10, 3),
            ports(Purpose::Peers, 7481, 10, 3),
            ports(dialect, 7500, 10, 3),
        ];
        let failure = check_overlap(&kinds).unwrap_err();
        assert!(failure.message.contains("7480, 7490, 7500 for clients ("), "{}", failure.message);
        assert!(failure.message.ends_with("; try --dialect raftexample=7502+10"), "{failure:?}");
    }

    #[test]
    fn suggested_range_can_be_below_the_requested_one() {
        let kinds = [ports(Purpose::Clients, 65_530, 1, 6), ports(Purpose::Peers, 65_530, 1, 6)];
        let failure = check_overlap(&kinds).unwrap_err();
        assert!(failure.message.ends_with("; try --peer-port 1024"), "{failure:?}");
    }

    #[test]
    fn ports_above_65535_are_rejected() {
        assert_eq!(ports(Purpose::Peers, 65_533, 1, 3).list, [65_533, 65_534, 65_535]);
        let refused = |start, step| {
            Ports::from_option(Purpose::Peers, Range { start, step }, 3).unwrap_err().message
        };
        assert_eq!(
            refused(65_534, 1),
            "the ports for peers, 65534 to 65536 (--peer-port 65534), exceed 65535; use a \
             first port of 65533 or less"
        );
        assert!(
            refused(10, 40_000)
                .ends_with("; use a smaller distance between the ports, or fewer nodes")
        );
    }
}
