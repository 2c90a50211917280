//! The file `protections`, with which a node refuses to start with less security than at its last start.
//!
//! A node that has never had a protection has no such file.

use std::io;
use std::path::Path;

use remex_input::hint::NodeOption::SecurityTransition;
use remex_input::lookup;

use crate::config::security::{ClientPort, Protection, SecurityOptions};
use crate::disk::data_directory::{Directory, read_identity};
use crate::disk::file_ops::{if_exists, read_file, replace};
use crate::{OpenError, Security};

/// Name of the file in the data directory.
pub(crate) const PROTECTIONS: &str = "protections";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    #[default]
    Off,
    /// The node uses the protection, but also accepts connections without it.
    Optional,
    Required,
}

impl Level {
    const ALL: [Self; 3] = [Self::Off, Self::Optional, Self::Required];

    fn of(is_used: bool, is_optional: bool) -> Self {
        match (is_used, is_optional) {
            (false, _) => Self::Off,
            (true, true) => Self::Optional,
            (true, false) => Self::Required,
        }
    }

    /// Returns the line of the file that gives a protection this level.
    fn line(self, protection: Protection) -> String {
        match self {
            Self::Off => format!("{protection} off"),
            Self::Optional => format!("{protection} optional"),
            Self::Required => format!("{protection} required"),
        }
    }
}

/// The level of each protection of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Protections {
    tls: Level,
    peer_secret: Level,
    client_cert: Level,
}

impl Protections {
    /// Compares a start with the previous one. Returns the protections to store, if they have changed.
    pub(crate) fn check(
        path: &Path,
        security: &Security,
        options: &SecurityOptions,
    ) -> Result<Option<Self>, OpenError> {
        let stored = Self::read(path)?;
        let before = match stored {
            Some(stored) => stored,
            None => Self::infer(path)?,
        };
        let now = before.change(security, options).map_err(|reason| {
            OpenError::Config(format!("the node in {} {reason}", path.display()))
        })?;
        for &protection in &options.dropped {
            tracing::warn!(
                %protection,
                "this node starts without requiring a protection; remove --drop-security before the next start"
            );
        }
        Ok((now != before || stored.is_none() && now != Self::default()).then_some(now))
    }

    /// Replaces the file. A full disk must not prevent the start, so the next start tries again.
    pub(crate) fn store(self, directory: &Directory) -> Result<(), OpenError> {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        let text = Protection::ALL.iter().map(|&it| self.level(it).line(it) + "\n");
        match replace(directory.path(), PROTECTIONS, text.collect::<String>().as_bytes()) {
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => {
                tracing::warn!(%error, "cannot store the security settings; the next start is not compared with this one");
                Ok(())
            }
            result => result.map_err(|source| OpenError::DataDir {
                path: directory.path().join(PROTECTIONS),
                source,
            }),
        }
    }

    fn read(data_dir: &Path) -> Result<Option<Self>, OpenError> {
        let path = data_dir.join(PROTECTIONS);
        let at = |source| OpenError::DataDir { path: path.clone(), source };
        let Some(bytes) = if_exists(read_file(&path)).map_err(at)? else { return Ok(None) };
        let parsed = Self::parse(&String::from_utf8_lossy(&bytes));
        parsed.or_else(|| Self::parse_with_flipped_bit(&bytes)).map(Some).ok_or_else(|| {
            OpenError::Identity(format!(
                "the file {} is damaged; check that the node has all its options for security, and \
                 delete this file",
                path.display()
            ))
        })
    }

    /// Any two valid files differ in many bits, so at most one is a single bit away.
    fn parse_with_flipped_bit(bytes: &[u8]) -> Option<Self> {
        const FILE_BYTES_MAX: usize = 64;
        (0..8 * bytes.len().min(FILE_BYTES_MAX)).find_map(|bit| {
            let mut candidate = bytes.to_vec();
            candidate[bit / 8] ^= 1 << (bit % 8);
            Self::parse(str::from_utf8(&candidate).ok()?)
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut next = |protection| {
            let line = lines.next()?;
            Level::ALL.into_iter().find(|level| level.line(protection) == line)
        };
        let protections = Self {
            tls: next(Protection::Tls)?,
            peer_secret: next(Protection::PeerSecret)?,
            client_cert: next(Protection::ClientCert)?,
        };
        lines.next().is_none().then_some(protections)
    }

    /// Releases before this file stored nothing. A certificate of the node in the data directory, or in one of its
    /// folders, shows that the node has used TLS.
    fn infer(data_dir: &Path) -> Result<Self, OpenError> {
        let Some(identity) = read_identity(&data_dir.join("identity"))? else {
            return Ok(Self::default());
        };
        let find =
            |folder: &Path| lookup::exists(&remex_tls::Files::of_node(folder, &identity.name).cert);
        let mut has_certificate = find(data_dir)? || find(&data_dir.join("tls"))?;
        for name in lookup::list_contents(data_dir)? {
            // Other folders may belong to other users, and the node cannot have used a certificate in these.
            has_certificate |= find(&data_dir.join(name)).unwrap_or(false);
        }
        Ok(Self { tls: Level::of(has_certificate, true), ..Self::default() })
    }

    fn level(self, protection: Protection) -> Level {
        match protection {
            Protection::Tls => self.tls,
            Protection::PeerSecret => self.peer_secret,
            Protection::ClientCert => self.client_cert,
        }
    }

    /// Returns the protections of the next start, or the end of a sentence that explains why it is refused.
    fn change(self, security: &Security, options: &SecurityOptions) -> Result<Self, String> {
        let Security { tls, peer_secret, transition } = security;
        let is_open = security.accepts_strangers();
        let is_dropped = |protection: &Protection| options.dropped.contains(protection);
        let accepts_anyone = tls.as_ref().is_some_and(|tls| tls.accepts_anyone());
        let peers = Level::of(tls.is_some(), *transition || accepts_anyone);
        let clients = match options.client_port {
            ClientPort::LikePeers => peers,
            ClientPort::Plain => Level::Off,
            ClientPort::Mixed(_) => Level::Optional,
            ClientPort::Encrypted(_) => Level::Required,
        };
        let now = Self {
            tls: if peers == clients { peers } else { Level::Optional },
            peer_secret: Level::of(peer_secret.is_some(), is_open),
            client_cert: match options.requires_client_cert {
                Some(is_required) => Level::of(is_required, false),
                None if is_dropped(&Protection::ClientCert) => Level::Off,
                None => self.client_cert,
            },
        };
        // An option that stays in a unit file would permit the next accident.
        if let Some(kept) = options.dropped.iter().find(|it| now.level(**it) == Level::Required) {
            let origin = match (kept, tls) {
                (Protection::Tls, Some(tls)) => {
                    let file = tls.files().cert.display();
                    format!(
                        "remove the options that select {file}, and the folder tls of a node that has \
                         joined with a token"
                    )
                }
                _ => format!("remove {}", kept.option()),
            };
            return Err(format!(
                "has --drop-security {kept}, but still requires this protection; remove \
                 --drop-security {kept}, or {origin}"
            ));
        }
        // TLS keeps other nodes out, so it replaces the secret.
        let is_replaced = |protection| protection == Protection::PeerSecret && !is_open;
        let weaker = Protection::ALL.iter().copied();
        let weaker: Vec<Protection> =
            weaker.filter(|&it| now.level(it) < self.level(it) && !is_replaced(it)).collect();
        let missing = weaker.iter().filter(|it| !is_dropped(it));
        let (had, repairs): (Vec<&str>, Vec<String>) = missing
            .map(|&it| match now.level(it) {
                Level::Off => (it.description(), format!("add {}", it.option())),
                Level::Optional | Level::Required => {
                    (it.description(), format!("remove {SecurityTransition}"))
                }
            })
            .unzip();
        if had.is_empty() {
            return Ok(now);
        }
        let names: Vec<String> = weaker.iter().map(Protection::to_string).collect();
        Err(format!(
            "was protected by {}, but would now accept unprotected connections; {}, or weaken the \
             node on purpose with --drop-security {}",
            had.join(" and "),
            repairs.join(" and "),
            names.join(",")
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use remex_tls::{Authority, NodeTls, PeerSecret, Subject, VALIDITY};

    use super::*;
    use crate::disk::identity::{Identity, Phase};

    /// Starts a node in one directory with each list of words, and returns the result of the last start.
    fn start(starts: &[&str]) -> Result<(), String> {
        let folder = tempfile::tempdir().unwrap();
        let ca = Authority::create(folder.path()).unwrap();
        let files = ca.issue(folder.path(), &Subject::node("n1", []), VALIDITY).unwrap();
        let tls = NodeTls::load(files).unwrap();
        let directory = Directory::open(&folder.path().join("data")).unwrap();
        let mut result = Ok(());
        for words in starts {
            assert_eq!(result, Ok(()), "before {words}");
            let has = |word| words.split(' ').any(|it| it == word);
            let security = Security {
                tls: has("tls").then(|| tls.clone()),
                peer_secret: PeerSecret::new(&[1; 16]).ok().filter(|_| has("secret")),
                transition: has("transition"),
            };
            let dropped = words.split(' ').filter_map(|word| word.strip_prefix('-'));
            let options = SecurityOptions {
                requires_client_cert: (!has("embedded")).then(|| has("cert")),
                dropped: dropped.map(|name| name.parse().unwrap()).collect(),
                ..SecurityOptions::default()
            };
            result = Protections::check(directory.path(), &security, &options)
                .and_then(|changed| changed.map_or(Ok(()), |it| it.store(&directory)))
                .map_err(|error| error.to_string());
        }
        result
    }

    #[test]
    fn weaker_start_is_refused_with_both_remedies() {
        for (starts, repair, dropped) in [
            (&["tls", ""][..], "add --tls", "tls"),
            (&["tls", "secret"], "add --tls", "tls"),
            (&["tls transition", ""], "add --tls", "tls"),
            (&["tls", "tls transition"], "remove --security-transition", "tls"),
            (&["secret", ""], "add --peer-secret-file", "peer-secret"),
            (&["secret", "secret transition"], "remove --security-transition", "peer-secret"),
            (&["secret", "tls transition"], "add --peer-secret-file", "peer-secret"),
            (&["tls cert", "tls"], "add --require-client-cert", "client-cert"),
            (&["tls cert", "tls embedded", "tls"], "add --require-client-cert", "client-cert"),
            (&["tls cert", "-tls"], "add --require-client-cert", "tls,client-cert"),
            (&["tls cert", "tls -client-cert", "-client-cert"], "add --tls", "tls"),
            (&["tls secret", "-tls"], "add --peer-secret-file", "tls,peer-secret"),
            (&["tls", "-tls", "tls", ""], "add --tls", "tls"),
        ] {
            let error = start(starts).unwrap_err();
            assert!(error.contains(repair), "{starts:?}: {error}");
            assert!(error.ends_with(&format!("--drop-security {dropped}")), "{starts:?}: {error}");
        }
    }

    #[test]
    fn documented_changes_are_accepted() {
        for starts in [
            &["", "tls transition", "tls", "tls cert", "tls cert"][..],
            &["", "secret transition", "secret", "tls secret transition", "tls"],
            &["tls secret", "tls"],
            &["tls cert", "tls transition -tls -client-cert", "tls transition", "-tls", "-tls", ""],
            &["secret", "secret transition -peer-secret", "-peer-secret", ""],
        ] {
            assert_eq!(start(starts), Ok(()), "{starts:?}");
        }
    }

    #[test]
    fn forgotten_option_is_refused_when_the_protection_returns() {
        let error = start(&["tls", "-tls", "tls -tls"]).unwrap_err();
        assert!(error.contains("remove --drop-security tls"), "{error}");
    }

    #[test]
    fn certificate_in_directory_of_a_release_counts_as_tls() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(folder.path()).unwrap();
        directory.write_identity(&Identity::new("n1".to_owned(), Phase::Fresh).unwrap()).unwrap();
        let check = |dropped| {
            let options = SecurityOptions { dropped, ..SecurityOptions::default() };
            Protections::check(directory.path(), &Security::default(), &options)
        };
        assert_eq!(check(Vec::new()).unwrap(), None);
        fs::create_dir(folder.path().join("certs")).unwrap();
        fs::write(folder.path().join("certs/n1.crt"), "").unwrap();
        check(Vec::new()).unwrap_err();
        check(vec![Protection::Tls]).unwrap().unwrap().store(&directory).unwrap();
        assert_eq!(check(Vec::new()).unwrap(), None);
    }

    #[test]
    fn incomplete_file_is_damaged() {
        let text = "tls required\npeer-secret off\nclient-cert optional";
        assert!(Protections::parse(text).is_some());
        for end in 0..text.len() {
            assert_eq!(Protections::parse(&text[..end]), None, "cut at {end}");
        }
    }
}
