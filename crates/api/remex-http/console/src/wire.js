// The bodies of the HTTP API, as far as the console uses them. This file has only types, and is not served.

/** @typedef {string | {base64: string}} WireKey */
/** @typedef {{value?: unknown, json?: boolean, text?: string}} ValueFields */
/** @typedef {{before: string, text: string, after: string}} Match */
/** @typedef {ValueFields & {key: WireKey, revision: number, create_revision: number, version: number, time?: string, lease?: string, object?: {match?: Match}}} Item */
/** @typedef {{revision: number, items: Item[], prefixes?: WireKey[], count: number | null, next: string | null}} Listing */
/** @typedef {{keys: number, bytes: number}} Size */
/** @typedef {Size & {folders: (Size & {prefix: WireKey})[], next: string | null}} Sizes */

/** @typedef {{old_start: number, new_start: number, lines: string[]}} Hunk */
/**
 * @typedef {object} Difference
 * @property {WireKey} key
 * @property {'added' | 'changed' | 'removed'} change
 * @property {string} summary
 * @property {string[]} [notes]
 * @property {boolean} truncated
 * @property {'json' | 'text' | 'bytes'} kind
 * @property {{path: string, old?: string, new?: string}[]} [paths]
 * @property {Hunk[]} [hunks]
 * @property {ObjectDifference} [object]
 * @property {{bytes: number, sha256: string} | null} [old]
 * @property {{bytes: number, sha256: string} | null} [new]
 */
/** @typedef {{from: number, to: number, items: Difference[], next: string | null}} Comparison */
/** @typedef {{to: number, revision: number, count: number, changes: Difference[], truncated: boolean, warnings: string[]}} Reverted */
/** @typedef {ValueFields & {type: string, key: WireKey, revision: number, time?: string | null, user?: string | null, message?: string, diff?: Difference}} Change */
/** @typedef {{revision: number, items: Change[], next: string | null, end: {detail: string, hint?: string} | null}} HistoryPage */
/** @typedef {{from: WireKey, to: WireKey, replaces: boolean, equal: boolean}} TransferredKey */
/** @typedef {{revision: number, count: number, keys: TransferredKey[], changes: Difference[], truncated: boolean, warnings?: string[]}} Transferred */

/** @typedef {{yaml: string, masked: boolean}} KubeObject */
/** @typedef {{summary: string, hunks?: Hunk[], masked: boolean, truncated: boolean}} ObjectDifference */
/** @typedef {{resource: string, namespace?: string | null, name: string}} ObjectId */
/** @typedef {ObjectId & {key: WireKey, object: string, change: 'created' | 'changed' | 'deleted', diff: ObjectDifference}} ObjectChange */
/** @typedef {{count: number, first: number, last: number}} Folded */
/** @typedef {ObjectChange & {revision: number, time: string | null, manager: string | null, user: string | null, folded?: Folded}} LogEntry */
/** @typedef {{next: string | null, end: HistoryPage['end'], notes: string[]}} KubePage */
/** @typedef {KubePage & {items: LogEntry[]}} KubeLog */
/** @typedef {KubePage & {from: number, to: number, items: ObjectChange[]}} KubeComparison */
/** @typedef {ObjectId & {object: string}} NamedObject */
/** @typedef {{lacks_nodes: boolean, items: (NamedObject & {ready: boolean, detail: string})[]}} Readiness */
/** @typedef {ObjectId & {action: string, key: WireKey, object: string, reason?: string, diff?: ObjectDifference}} UndoneObject */
/**
 * @typedef {object} Undone
 * @property {number} to
 * @property {number} revision
 * @property {number} count
 * @property {{action: string, kind: string, count: number}[]} counts
 * @property {UndoneObject[]} objects
 * @property {NamedObject[]} left_out
 * @property {(NamedObject & {reason: string, manager?: string, pending: boolean})[]} missing
 * @property {boolean} complete
 * @property {number} digest
 * @property {NamedObject[]} workloads
 * @property {NamedObject[]} pods_to_restart
 * @property {string[]} warnings
 * @property {number} [entry]
 */

/**
 * @typedef {object} Member
 * @property {string} id
 * @property {string} name
 * @property {'voter' | 'learner'} role
 * @property {'leader' | 'follower' | 'candidate' | 'learner' | 'repairing' | 'pending' | 'down'} state
 * @property {string} client_url
 * @property {string} peer_address
 * @property {string | null} version
 * @property {number | null} lag
 * @property {number | null} revision
 * @property {number | null} uptime_ms
 * @property {number | null} last_contact_ms
 * @property {{used_bytes: number, free_bytes: number, full: boolean} | null} disk
 * @property {boolean} [preferred_leader]
 * @property {{majority_ms: number | null, voters_ms: Record<string, number>}} [round_trips]
 */
/**
 * @typedef {object} Cluster
 * @property {string} node
 * @property {string} description
 * @property {number} term
 * @property {string | null} leader
 * @property {{voters: number, reachable: number, needed: number, margin: number | null}} quorum
 * @property {Member[]} members
 * @property {{member: string | null, code: string}[]} [problems]
 * @property {object} [certificate]
 * @property {Mirror} [mirror]
 */
/** @typedef {{state: string, source: string, read_only: boolean, revision: number, lag_revisions: number, lag_ms: number, gaps: {after: number, before: number}[]}} Mirror */
/** @typedef {'reads' | 'writes' | 'errors' | 'read_p50_ms' | 'read_p99_ms' | 'write_p50_ms' | 'write_p99_ms' | 'sync_p99_ms'} Figure */
/** @typedef {Record<Figure, number | null> & {time_ms: number, prefixes?: {prefix: WireKey, reads: number, writes: number}[]}} Sample */
/** @typedef {{code: string, severity: 'critical' | 'warning', member: string | null, title: string, detail: string, fix: string}} Finding */

/** @typedef {{verb: string, description: string, key?: string, prefix?: string, start?: string, end?: string | null}} Permission */
/** @typedef {{id: string, user: string, created: string, expires: string, login: boolean}} Token */
/** @typedef {{user: string, roles: string[], permissions: Permission[], token?: Token}} Identity */
/** @typedef {{name: string, roles: string[], has_password: boolean}} User */
/** @typedef {{name: string, permissions: Permission[]}} Role */

/** @typedef {{id: string, ttl_ms: number, remaining_ms: number, keys?: WireKey[], next?: string | null}} Lease */
/** @typedef {ValueFields & {key: WireKey, lease: string, revision: number}} LockEntry */
/** @typedef {{name: string, holder: LockEntry | null, waiters: LockEntry[]}} Lock */
/** @typedef {ValueFields & {sequence: number, time: string, action: string, user: string | null, credential: string, address: string | null, detail?: string, key?: WireKey}} AuditRecord */
/** @typedef {{name: string, description: string, default: string | number | null, for_prefix: boolean}} SettingDefinition */
/** @typedef {{items: {key: string, detail: string}[], next?: string}} Violations */
/** @typedef {Record<string, string | number>} SettingValues */
/** @typedef {{settings: SettingValues, prefixes: Record<string, SettingValues>, definitions: SettingDefinition[]}} Settings */

export {};
