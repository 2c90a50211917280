//! One *round* of the swap: asks all other members about their logs and their data.
//!
//! Which revisions two members can compare depends on both. So once all voters have described their data, a second
//! request asks each member for the checksums of these revisions. The responses come from memory, and do not change
//! while a node waits, so all nodes get the same picture.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use prost::Message;
use remex::OpenError;
use remex::offline::adoption::{Adopter, DescribeData, Offer, Response, Responses};
use remex_model::{Index, Member, Term};

use super::agreement::{self, Decision, Offers};
use super::majority::Participant;
use crate::import::DataSummary;
use crate::import::snapshot::sums::{Span, Sums};

#[derive(Clone, Message)]
struct Question {
    #[prost(message, repeated, tag = 1)]
    spans: Vec<Span>,
    /// The checksums of leases and passwords are large, so the first request, which a waiting node repeats, omits them.
    #[prost(bool, tag = 2)]
    wants_tables: bool,
}

/// The fields of an [`Offer`], and the data of a member.
#[derive(Clone, Message)]
struct Answer {
    #[prost(uint64, tag = 1)]
    last_term: u64,
    #[prost(uint64, tag = 2)]
    last_index: u64,
    #[prost(uint64, tag = 3)]
    applied: u64,
    #[prost(uint64, tag = 4)]
    term: u64,
    /// `None` if the member cannot read its data.
    #[prost(message, optional, tag = 5)]
    summary: Option<DataSummary>,
}

impl Answer {
    fn into_participant(self, member: Member) -> Participant {
        let last = (Term(self.last_term), Index(self.last_index));
        let offer = Offer { last, applied: Index(self.applied), term: Term(self.term) };
        Participant {
            member,
            offer,
            data: self.summary.ok_or("cannot read its data, as its log explains"),
        }
    }
}

/// What this member can tell about itself.
#[derive(Debug)]
pub(super) struct OwnAnswers {
    pub(super) offer: Offer,
    pub(super) summary: Option<DataSummary>,
    pub(super) sums: Sums,
}

impl OwnAnswers {
    fn answer(&self, question: &Question) -> Answer {
        let mut summary = self.summary.clone();
        if let Some(summary) = &mut summary {
            summary.sums = question.spans.iter().map(|span| self.sums.of(*span)).collect();
            if !question.wants_tables {
                summary.lease_groups.clear();
                summary.passwords.clear();
            }
        }
        let Offer { last: (last_term, last_index), applied, term } = self.offer;
        Answer {
            last_term: last_term.get(),
            last_index: last_index.get(),
            applied: applied.get(),
            term: term.get(),
            summary,
        }
    }
}

impl DescribeData for OwnAnswers {
    fn describe(&self, question: &[u8]) -> Bytes {
        let question = Question::decode(question).unwrap_or_default();
        self.answer(&question).encode_to_vec().into()
    }
}

/// The responses to one request.
#[derive(Default)]
struct Collected {
    offers: Offers,
    /// The addresses of the members that understand a question.
    comparing: BTreeSet<String>,
    /// The reason for each address from which no offer has come.
    failures: BTreeMap<String, String>,
}

/// Asks all other members, and decides what this node does next.
pub(super) async fn ask(adopter: &Adopter, own: &OwnAnswers) -> Result<Decision, OpenError> {
    let origin = adopter.origin();
    let own_offer =
        |question: &Question| own.answer(question).into_participant(adopter.member().clone());
    let mut first = match collect(adopter.ask()).await {
        ControlFlow::Continue(collected) => collected,
        ControlFlow::Break(decision) => return Ok(decision),
    };
    first.offers.insert(origin.id, own_offer(&Question::default()));
    let missing = agreement::list_missing(origin, &first.offers, &first.failures);
    if !missing.is_empty() {
        return Ok(Decision::Missing(missing));
    }

    let question = Question { spans: list_spans(&first.offers), wants_tables: true };
    let responses = adopter.ask_about_data(&first.comparing, question.encode_to_vec().into());
    let second = match collect(responses).await {
        ControlFlow::Continue(collected) => collected,
        ControlFlow::Break(decision) => return Ok(decision),
    };
    let mut offers = first.offers;
    offers.extend(second.offers);
    offers.insert(origin.id, own_offer(&question));
    // Between the two requests, a member has closed its port, or has started again with other data.
    if !second.failures.is_empty() || list_spans(&offers) != question.spans {
        return Ok(Decision::Repeat);
    }
    let decision = agreement::decide(origin, &offers, adopter.has_tls())?;
    // The new cluster locks etcd out, so a majority must be able to reach its creator.
    let voters = Vec::from_iter(agreement::list_voters(origin));
    let mut silent = voters.clone();
    silent.retain(|voter| voter.id != origin.id && !adopter.was_contacted_by(voter.id));
    if matches!(decision, Decision::Create(..)) && 2 * silent.len() >= voters.len() {
        let describe = |voter: &&Member| format!("{} has not reached this node yet", voter.name);
        return Ok(Decision::Missing(silent.iter().map(describe).collect()));
    }
    Ok(decision)
}

/// Returns whether a member runs the new cluster. Unlike [`ask`], this compares no data.
pub(super) async fn cluster_exists(adopter: &Adopter) -> bool {
    collect(adopter.ask()).await.is_break()
}

/// Waits for all responses, unless one shows that the cluster exists already.
async fn collect(mut responses: Responses) -> ControlFlow<Decision, Collected> {
    let mut collected = Collected::default();
    while let Some((address, response)) = responses.receive().await {
        match response {
            Response::Data(member, bytes) => {
                if let Ok(answer) = Answer::decode(bytes) {
                    collected.offers.insert(member.id, answer.into_participant(member));
                    collected.comparing.insert(address);
                } else {
                    collected.failures.insert(address, "its response is invalid".to_owned());
                }
            }
            Response::Offer(member, offer) => {
                let data = Err("runs an earlier release of Remex, which cannot compare data");
                collected.offers.insert(member.id, Participant { member, offer, data });
            }
            Response::Absent(reason) => {
                collected.failures.insert(address, reason);
            }
            Response::Adopted(incarnation) => {
                return ControlFlow::Break(Decision::Join(incarnation));
            }
            Response::Excluded(name) => return ControlFlow::Break(Decision::Excluded(name)),
        }
    }
    ControlFlow::Continue(collected)
}

/// Returns the revisions that each pair of members can compare.
pub(super) fn list_spans(offers: &Offers) -> Vec<Span> {
    let summaries: Vec<&DataSummary> = offers.values().flat_map(|it| &it.data).collect();
    let mut spans = Vec::new();
    for summary in &summaries {
        spans.extend(summaries.iter().filter_map(|other| summary.common_span(other)));
    }
    spans.sort_by_key(|span| (span.from, span.through));
    spans.dedup();
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_second_response_grows_with_the_leases() {
        let mut summary = DataSummary::default();
        for group in 0..1024 {
            summary.lease_groups.entry(group).or_default().sum = 1;
        }
        let offer = Offer { last: (Term(2), Index(9)), applied: Index(9), term: Term(2) };
        let own = OwnAnswers { offer, summary: Some(summary), sums: Sums::default() };
        assert!(own.describe(&[]).len() < 100);
        let second = own.answer(&Question { spans: Vec::new(), wants_tables: true });
        assert_eq!(second.summary.unwrap().lease_groups.len(), 1024);
    }
}
