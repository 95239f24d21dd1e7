// SPDX-License-Identifier: Apache-2.0
/** Limits the space that the Services and EndpointSlices of one namespace use in the speaker's checkpoint. */
import type { DatabaseSync } from 'node:sqlite'
import { buildObjectKey, type KubeObject } from '../../lib/kube-object.ts'

/**
 * Checkpoint quota per namespace in MiB. The volume has 32 MiB, and SQLite's journal can be as large as the changed
 * rows. 10,000 ordinary Services need 10 MB.
 */
const MAX_MIB_PER_NAMESPACE = 12
/**
 * Bytes written for a namespace before its size is measured again, so that the cost of one change does not grow with
 * that size.
 */
const MEASURE_AFTER_BYTES = 2 ** 19
const BYTES_PER_MIB = 2 ** 20
const PAGE_BYTES = 4096
const TENANT_KINDS: readonly string[] = ['Service', 'EndpointSlice']
/**
 * SQL condition that matches the keys starting with the parameter. All names are ASCII, and `~` sorts after their
 * characters.
 */
const KEY_PREFIX_SQL = "key > ?1 AND key < ?1 || '~'"
/**
 * Estimates the space that the rows and their keys in the index take. A page holds only a whole number of short rows. A
 * row that is longer than a page may leave its last page nearly empty. SQLite adds about 12 bytes to each row.
 */
const MEASURE_SQL = `SELECT total(length(key) + iif(bytes < ${PAGE_BYTES}, ${PAGE_BYTES} / (${PAGE_BYTES} / bytes), bytes + ${PAGE_BYTES})) AS total
  FROM (SELECT key, 12 + length(key) + octet_length(json) AS bytes FROM objects WHERE ${KEY_PREFIX_SQL})`

/**
 * Enforces the per-namespace checkpoint quota. A namespace over the quota is omitted entirely, because with only some
 * of its EndpointSlices a speaker could elect a different node than its peers. It stays omitted until the process
 * exits, because the speaker has no other copy of the objects.
 */
export class CheckpointQuota {
  /** Bytes written since the last measurement, by namespace. */
  readonly #unmeasuredBytes = new Map<string, number>()
  readonly #omitted = new Set<string>()

  /** The namespaces that have exceeded the quota. */
  get omitted(): ReadonlySet<string> {
    return this.#omitted
  }

  /** Returns whether the object may be stored in the checkpoint. */
  allows({ kind, metadata }: KubeObject): boolean {
    return !this.#omitted.has(metadata.namespace) || !TENANT_KINDS.includes(kind)
  }

  /**
   * Records that a row of `bytes` was written for the object. If its namespace exceeds the quota, the namespace's rows
   * are deleted and it is omitted from then on.
   */
  charge(database: DatabaseSync, { kind, metadata: { namespace } }: KubeObject, bytes: number): void {
    if (!TENANT_KINDS.includes(kind)) return

    // Measuring scans all rows of the namespace, so it happens only after enough bytes have been written.
    const unmeasured = (this.#unmeasuredBytes.get(namespace) ?? 0) + bytes
    if (unmeasured < MEASURE_AFTER_BYTES) {
      this.#unmeasuredBytes.set(namespace, unmeasured)
      return
    }
    this.#unmeasuredBytes.set(namespace, 0)

    const measure = database.prepare(MEASURE_SQL)
    const sizes = listPrefixes(namespace).map((prefix) => Number(measure.get(prefix)?.['total']))
    const usedBytes = sizes.reduce((sum, size) => sum + size, 0)
    if (usedBytes <= MAX_MIB_PER_NAMESPACE * BYTES_PER_MIB) return

    this.#omitted.add(namespace)
    deleteRows(database, namespace)
  }

  /**
   * Deletes the rows of the omitted namespaces again. Must be called after a rollback, which may have restored them.
   */
  enforce(database: DatabaseSync): void {
    for (const namespace of this.#omitted) deleteRows(database, namespace)
  }
}

/**
 * Returns the message for the log and for diagnostics about namespaces that exceed their size quota in the speaker's
 * on-disk checkpoint. `namespaces` must not be empty.
 */
export function describeNamespacesOverQuota(namespaces: ReadonlySet<string>): string {
  const [first] = namespaces
  const more = namespaces.size > 1 ? ` (and ${namespaces.size - 1} more)` : ''
  return `The Services and EndpointSlices of namespace ${first}${more} exceed ${MAX_MIB_PER_NAMESPACE} MiB in the speaker's checkpoint. After a restart, the speaker does not announce them until the API server answers. Delete some of them, and then restart the speaker.`
}

function listPrefixes(namespace: string): readonly string[] {
  return TENANT_KINDS.map((kind) => buildObjectKey(kind, namespace, ''))
}

function deleteRows(database: DatabaseSync, namespace: string): void {
  const statement = database.prepare(`DELETE FROM objects WHERE ${KEY_PREFIX_SQL}`)
  for (const prefix of listPrefixes(namespace)) statement.run(prefix)
}
