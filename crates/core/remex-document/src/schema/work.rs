//! [`Budget`]: an upper estimate of the library's work for one value.
//!
//! The estimate uses no clock, so all nodes accept the same values. It spends its budget while it runs, which also bounds its own time.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Map, Value};

use super::graph::{Graph, Node, NodeId};
use super::{Refusal, WORK_MAX};

/// Maximum number of subschemas that the library has entered at the same time. They must fit into `LARGE_STACK_BYTES`.
const DEPTH_MAX: usize = 320;
/// The cost of applying a subschema. Each application can leave an error in memory.
const VISIT: usize = 200;
/// The cost of a member, of an item, and of each level in the path of an error.
const PART: usize = 24;
/// The cost of reading, comparing or copying a byte.
const BYTE: usize = 4;
/// Up to this number of items, the library compares all pairs for `uniqueItems`.
const PAIRWISE_ITEMS_MAX: usize = 20;

/// Refuses references that are too much work for every value.
pub(super) fn check_references(graph: &Graph) -> Result<(), String> {
    let mut budget = Budget::new(graph, WORK_MAX);
    // `null` has no parts, so the recursive schema of a tree passes.
    match (0..graph.nodes.len()).try_for_each(|id| budget.visit(id, &Value::Null, 0)) {
        Ok(()) => Ok(()),
        Err(Refusal::TooDeep) => {
            Err(format!("its references form a cycle, or a chain of more than {DEPTH_MAX}"))
        }
        Err(_) => Err("its references multiply, so that a check would be too much work".to_owned()),
    }
}

pub(super) struct Budget<'a> {
    graph: &'a Graph,
    remaining: usize,
    /// The highest depth of all visits.
    pub(super) deepest: usize,
}

impl<'a> Budget<'a> {
    pub(super) fn new(graph: &'a Graph, work_max: usize) -> Self {
        Self { graph, remaining: work_max, deepest: 0 }
    }

    /// Spends the work for applying a subschema to a value.
    pub(super) fn visit(&mut self, id: NodeId, value: &Value, depth: usize) -> Result<(), Refusal> {
        if depth > DEPTH_MAX {
            return Err(Refusal::TooDeep);
        }
        self.deepest = self.deepest.max(depth);
        let node = &self.graph.nodes[id];
        self.spend(1, VISIT + depth * PART + node.list_bytes * BYTE)?;
        for id in &node.same_value {
            self.visit(*id, value, depth + 1)?;
        }
        match value {
            Value::Object(members) => self.visit_members(node, members, depth + 1),
            Value::Array(items) => self.visit_items(node, items, depth + 1),
            Value::String(text) => {
                if node.has_slow_format {
                    self.spend(text.len(), text.len() * PART)?;
                }
                self.spend(text.len(), BYTE + node.string_states)
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }

    fn visit_members(
        &mut self,
        node: &Node,
        members: &Map<String, Value>,
        depth: usize,
    ) -> Result<(), Refusal> {
        self.spend(members.len(), PART)?;
        for (name, member) in members {
            self.spend(name.len(), BYTE + node.name_states)?;
            let own = match node.properties.get(name) {
                Some(id) => std::slice::from_ref(id),
                None => &node.other_members,
            };
            for id in own.iter().chain(&node.all_members) {
                self.visit(*id, member, depth)?;
            }
            for id in &node.names {
                self.visit(*id, &name.as_str().into(), depth)?;
            }
        }
        Ok(())
    }

    fn visit_items(&mut self, node: &Node, items: &[Value], depth: usize) -> Result<(), Refusal> {
        self.spend(items.len(), PART)?;
        for (position, item) in items.iter().enumerate() {
            let own = node.first_items.iter().filter_map(|list| list.get(position));
            for id in own.chain(&node.all_items) {
                self.visit(*id, item, depth)?;
            }
        }
        if node.has_unique_items {
            self.compare_items(items)?;
        }
        Ok(())
    }

    /// The library compares an item with all earlier ones that have its hash, and different items can share one.
    fn compare_items(&mut self, items: &[Value]) -> Result<(), Refusal> {
        let mut counts = HashMap::<u64, usize>::new();
        for item in items {
            let mut hasher = DefaultHasher::new();
            let cost = hash_coarsely(item, &mut hasher);
            let group = if items.len() <= PAIRWISE_ITEMS_MAX { 0 } else { hasher.finish() };
            let alike = counts.entry(group).or_default();
            *alike += 1;
            self.spend(*alike, cost)?;
        }
        Ok(())
    }

    fn spend(&mut self, count: usize, cost: usize) -> Result<(), Refusal> {
        let work = count.saturating_mul(cost);
        self.remaining = self.remaining.checked_sub(work).ok_or(Refusal::TooMuchWork)?;
        Ok(())
    }
}

/// Hashes only what the hash of the library certainly tells apart. That one ignores the nesting of lists, rounds numbers, and
/// takes `false`, `0` and `{}` for the same. Returns the cost of comparing the value.
fn hash_coarsely(value: &Value, hasher: &mut DefaultHasher) -> usize {
    let mut cost = PART;
    match value {
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => {
            if let Some(number) = number.as_f64().filter(|number| number.is_normal()) {
                number.to_bits().hash(hasher);
            }
        }
        Value::String(text) => {
            hasher.write(text.as_bytes());
            cost += text.len();
        }
        Value::Array(items) => {
            for item in items {
                cost += hash_coarsely(item, hasher);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                name.hash(hasher);
                cost += name.len() + hash_coarsely(member, hasher);
            }
        }
    }
    cost
}
