//! The rules for certificates that were made for etcd.
//!
//! Most rules apply only to a chain with valid signatures. So each chain is verified twice: as it is, and with one known key
//! in all its certificates and signatures.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use remex_tls::fuzzing::verify_chain;
use ring::signature::{Ed25519KeyPair, KeyPair};

use crate::fixtures::in_crates;
use crate::input::{Input, part};

// Each part is a certificate in DER.
const PRESENTED: u8 = b'C';
const TRUSTED: u8 = b'T';

/// The identifier of the algorithm in DER.
const ED25519: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70";
const VERSION_TAG: u8 = 0xa0;

static KEY: LazyLock<Ed25519KeyPair> =
    LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("the seed has 32 bytes"));

pub(super) fn run(input: &[u8]) -> Result<()> {
    let input = Input::split(input);
    let original = |kind| input.list(kind).map(<[u8]>::to_vec).collect();
    verify_chain(original(PRESENTED), original(TRUSTED)).ok();
    let signed = |kind| input.list(kind).filter_map(sign_again).collect();
    Ok(verify_chain(signed(PRESENTED), signed(TRUSTED))?)
}

fn sign_again(certificate: &[u8]) -> Option<Vec<u8>> {
    let mut fields = split_sequence(split_sequence(certificate)?.first()?)?;
    let has_version = fields.first()?.starts_with(&[VERSION_TAG]);
    let [_serial, algorithm, _issuer, _validity, _subject, key] =
        fields[usize::from(has_version)..].first_chunk_mut()?;
    *algorithm = ED25519.into();
    *key = sequence(&[ED25519.into(), bit_string(KEY.public_key().as_ref())]);
    let body = sequence(&fields);
    let signature = bit_string(KEY.sign(&body).as_ref());
    Some(sequence(&[body, ED25519.into(), signature]))
}

fn split_sequence(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(der, |reader| reader.collect_sequence_of(|field| field.read_der())).ok()
}

fn sequence(fields: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| writer.write_sequence(|it| it.next().write_der(&fields.concat())))
}

fn bit_string(bytes: &[u8]) -> Vec<u8> {
    yasna::construct_der(|writer| writer.write_bitvec_bytes(bytes, 8 * bytes.len()))
}

pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    create_chains(1)
}

/// Creates the chain of one in `stride` test cases with OpenSSL.
pub(super) fn create_chains(stride: usize) -> Result<Vec<Vec<u8>>> {
    let tests = in_crates("node/remex-tls/src/tests");
    let functions = fs::read_to_string(tests.join("foreign.sh"))?;
    let table = fs::read_to_string(tests.join("chains.txt"))?;
    let cases = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut seeds = Vec::new();
    for case in cases.step_by(stride) {
        let (_expected, script) = case.split_once(" | ").context("a case has two columns")?;
        let folder = tempfile::tempdir()?;
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("{functions}{script}")]).current_dir(&folder);
        let output = shell.output()?;
        ensure!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        let presented = read_pem(PRESENTED, &folder.path().join("n1.crt"))?;
        let trusted = read_pem(TRUSTED, &folder.path().join("ca.crt"))?;
        seeds.push([presented, trusted].concat());
    }
    Ok(seeds)
}

/// Returns a part for each valid block of a file.
fn read_pem(kind: u8, path: &Path) -> Result<Vec<u8>> {
    let text: String = String::from_utf8_lossy(&fs::read(path)?).lines().collect();
    let blocks = text.split("-----").filter_map(|block| BASE64_STANDARD.decode(block).ok());
    Ok(blocks.filter(|der| !der.is_empty()).flat_map(|der| part(kind, &der)).collect())
}
