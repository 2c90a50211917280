// Reads the old side of a difference, for the unchanged lines that the node leaves out.

import { get } from './api.js';
import { fromWire } from './bytes.js';
import { indent, valueOf } from './value.js';

/** @import {Difference, KubeObject, Listing, ObjectDifference, WireKey} from './wire.js' */

/** @typedef {() => Promise<string>} ReadOld Returns the text to which the old line numbers refer. */

const GONE = 'the earlier value is no longer stored';

/**
 * @param {WireKey} key
 * @param {number} revision of the old side
 * @param {ObjectDifference} difference
 * @param {{status?: boolean, managedFields?: boolean}} [shown] the optional parts that the difference includes
 * @returns {ReadOld}
 */
export function oldObject(key, revision, { masked }, { status = false, managedFields = false } = {}) {
  const query = { key: fromWire(key), at: revision, show_secrets: !masked, without_status: !status, managed_fields: managedFields };
  return async () => {
    const { items: [object] } = /** @type {{items: KubeObject[]}} */ (await get('/v1/kube/objects', query));
    if (!object) throw new Error(GONE);
    return object.yaml;
  };
}

/**
 * @param {Difference} difference
 * @param {number} revision of the old side
 * @returns {ReadOld}
 */
export function oldValue({ key, kind, object }, revision) {
  if (object) return oldObject(key, revision, object, { status: true });
  const start = fromWire(key);
  return async () => {
    const { items: [item] } = /** @type {Listing} */ (await get('/v1/kv', { start, end: `${start}\0`, rev: revision }));
    const value = item && valueOf(item);
    if (!value || value.kind === 'binary') throw new Error(GONE);
    return kind === 'json' ? indent(value.text) : value.text;
  };
}
