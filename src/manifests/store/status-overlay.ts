// SPDX-License-Identifier: Apache-2.0
/**
 * Statuses and annotations that the controller writes in manifest directory mode. Every reader of the directory
 * overlays them on the Services from the manifests.
 */
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { createProblemWithoutObject, type ObjectRef, type Problem } from '../../lib/config-problem.ts'
import {
  getUnvalidatedRef,
  isAddressRetentionRecord,
  type KubeObject,
  RESERVATION_KIND,
  type StatusWrite,
  toObjectRef,
} from '../../lib/kube-object.ts'
import { asRecord, isRecord, tryParseJson } from '../../lib/unstructured.ts'
import { type FileReadResult, readFileIfChanged } from '../find-files.ts'
import { isMetallbIoGroup } from '../kinds.ts'
import { getKindDirectory, getStatusFilePath, type StatusFileStore } from './status-files.ts'

/**
 * The status and annotations that the controller wrote for an object. A null annotation hides one in the manifest,
 * because a manifest exported from a cluster includes MetalLB's annotations.
 */
export type WrittenStatus = Readonly<{
  status: Readonly<Record<string, unknown>>
  annotations: Readonly<Record<string, string | null>>
}>

/** A cached status file. `written` is its last valid content, and `id` identifies the content that was read last. */
type CachedStatusFile = Readonly<{
  id: string
  written: WrittenStatus | undefined
  problem?: Problem
  retentionRecord?: KubeObject
}>

/** Kinds that users define in manifests and for which the controller writes a status. */
const KINDS_WITH_STATUS = ['Service', 'IPAddressPool', RESERVATION_KIND]

const RESERVATION_API_VERSION = 'ipam.metallb.io/v1alpha1'

/**
 * Reads and writes the status files of a manifest directory, and caches them for merging into the manifests' objects.
 */
export class StatusOverlay {
  readonly #files: StatusFileStore
  /** The kinds whose status files `refresh` reads. */
  readonly #kinds: readonly string[]
  /** Cached status files by path. */
  readonly #cache = new Map<string, CachedStatusFile>()

  /**
   * Creates the overlay. A speaker also tracks the statuses of AddressReservations; the controller writes those and
   * reads them only at startup.
   */
  constructor(files: StatusFileStore, role: 'controller' | 'speaker' = 'controller') {
    this.#kinds = role === 'speaker' ? ['Service', RESERVATION_KIND] : ['Service']
    this.#files = files
  }

  /** The subdirectories of `.status` that `refresh` reads. */
  get folders(): readonly string[] {
    return this.#kinds.map(getKindDirectory)
  }

  /**
   * Returns the controller's retention records that `refresh` has read. They have no manifest; `getStatus` returns
   * their status.
   */
  listRetentionRecords(): readonly KubeObject[] {
    return [...this.#cache.values()].flatMap(({ retentionRecord }) => retentionRecord ?? [])
  }

  /**
   * Returns the status and annotations written for an object, or undefined if there are none or `refresh` does not read
   * its kind.
   */
  getStatus(manifest: KubeObject): WrittenStatus | undefined {
    return this.#cache.get(getStatusFilePath(toObjectRef(manifest)))?.written
  }

  /**
   * Reads the AddressReservation statuses that a previous controller wrote, as objects without a spec. A file is
   * skipped if it is unreadable, has no status, or holds an object whose name does not match the path.
   */
  readStoredReservations(): readonly KubeObject[] {
    return this.#files.list(getKindDirectory(RESERVATION_KIND)).flatMap((path) => {
      const result = readFileIfChanged(join(this.#files.root, path), undefined)
      const content = result.type === 'read' ? tryParseJson(String(result.bytes)) : null
      const object: Pick<KubeObject, 'status'> = asRecord(content)
      const { namespace, name } = getUnvalidatedRef(object)
      const { status } = object
      const expectedPath = getStatusFilePath({ kind: RESERVATION_KIND, namespace, name })
      if (path !== expectedPath || !isRecord(status)) return []

      return {
        apiVersion: RESERVATION_API_VERSION,
        kind: RESERVATION_KIND,
        metadata: { namespace, name, labels: {}, annotations: {} },
        status,
      }
    })
  }

  listProblems(): Problem[] {
    return [...this.#cache.values()].flatMap(({ problem }) => problem ?? [])
  }

  /**
   * Writes an object's status file; `manifest` is its current definition. Returns false if it is a Service that no
   * longer exists. Throws OperationalError if the write fails.
   */
  write(write: StatusWrite, manifest: KubeObject | undefined): boolean {
    const { kind, namespace, name } = write.object

    // The Service was deleted in the meantime. A status file would hand its address to a later Service with the same
    // name.
    if (kind === 'Service' && !manifest) return false

    // A retention record has no manifest and consists only of its status, so an empty status deletes it.
    const path = getStatusFilePath(write.object)
    if (isAddressRetentionRecord(write.object) && Object.keys(write.status).length === 0) {
      this.#files.remove(path)
      return true
    }

    const written = applyStatusWrite(this.#cache.get(path)?.written, write, manifest)
    const { status, annotations } = written
    const apiVersion =
      manifest?.apiVersion ?? (kind === RESERVATION_KIND ? RESERVATION_API_VERSION : 'metallb.io/v1beta1')
    this.#files.write(path, { apiVersion, kind, metadata: { name, namespace, annotations }, status })

    // Cache the written status, so that the next `refresh` does not report it as a change. The empty ID matches no
    // file, so the next `refresh` still reads the file once.
    if (kind === 'Service') this.#cache.set(path, { id: '', written })
    return true
  }

  /** Removes the status file of an object that was deleted from the manifests. Throws OperationalError on failure. */
  forget(object: KubeObject): void {
    if (KINDS_WITH_STATUS.includes(object.kind) || isMetallbIoGroup(object.apiVersion)) {
      this.#files.remove(getStatusFilePath(toObjectRef(object)))
    }
  }

  /**
   * Removes the status files of objects that were deleted while no controller was running. Throws OperationalError on
   * failure.
   */
  sweep(existing: readonly ObjectRef[]): void {
    const retentionRecords = this.readStoredReservations().map(toObjectRef).filter(isAddressRetentionRecord)
    const wanted = new Set([...existing, ...retentionRecords].map(getStatusFilePath))

    const stored = KINDS_WITH_STATUS.flatMap((kind) => this.#files.list(getKindDirectory(kind)))
    for (const path of stored) {
      if (!wanted.has(path)) this.#files.remove(path)
    }
  }

  /** Reloads the status files that have changed on disk. */
  *refresh(): Generator<void> {
    const listed = this.folders.flatMap((folder) => this.#files.list(folder))
    const paths = new Set(listed.filter((path) => path.endsWith('.json')))
    for (const path of this.#cache.keys()) {
      if (!paths.has(path)) this.#cache.delete(path)
    }

    for (const path of paths) {
      const before = this.#cache.get(path)
      const result = readFileIfChanged(join(this.#files.root, path), before?.id)
      if (result.type === 'gone') this.#cache.delete(path)
      else if (result.type !== 'unchanged') this.#cache.set(path, this.#read(path, result, before?.written))
      yield
    }
  }

  /**
   * Builds the cache entry for a status file that has changed. If the file is invalid, the entry has a problem and keeps
   * the content from `before`.
   */
  #read(
    path: string,
    result: Extract<FileReadResult, { id: string }>,
    before: WrittenStatus | undefined,
  ): CachedStatusFile {
    const { id } = result
    const parsed = result.type === 'read' ? parseStatusFile(String(result.bytes), path) : null
    if (parsed) {
      const { ref, written } = parsed
      // Equal content keeps its previous object, because the store detects a change by comparing identities.
      const cached = { id, written: isDeepStrictEqual(written, before) ? before : written }
      if (!isAddressRetentionRecord(ref)) return cached

      const metadata = { namespace: ref.namespace, name: ref.name, labels: {}, annotations: {} }
      return { ...cached, retentionRecord: { apiVersion: RESERVATION_API_VERSION, kind: RESERVATION_KIND, metadata } }
    }

    const file = join(this.#files.root, path)
    const message = `${file} is not a valid status file. Delete it, and the controller will recreate it.`
    const object = { kind: 'Service', namespace: '', name: '' }
    return {
      id,
      written: before,
      problem: { ...createProblemWithoutObject('error', 'unreadableStatus', message), object, file },
    }
  }
}

/** Merges an object's manifest with the status and annotations that the controller wrote, which take precedence. */
export function applyStatusOverlay(manifest: KubeObject, written: WrittenStatus | undefined): KubeObject {
  if (!written) return manifest

  const annotations = { ...manifest.metadata.annotations, ...written.annotations }
  // The controller writes null to hide an annotation of the manifest.
  const kept = Object.entries(annotations).filter((entry): entry is [string, string] => entry[1] !== null)
  return {
    ...manifest,
    metadata: { ...manifest.metadata, annotations: Object.fromEntries(kept) },
    status: written.status,
  }
}

/**
 * Applies a status update to the status and annotations that the controller previously stored for an object of a
 * manifest directory. The status is replaced; annotations are merged by key and stay until they are removed.
 */
export function applyStatusWrite(
  before: WrittenStatus | undefined,
  { status, annotations }: Pick<StatusWrite, 'status' | 'annotations'>,
  manifest: KubeObject | undefined,
): WrittenStatus {
  const manifestAnnotations = manifest?.metadata.annotations ?? {}
  const all = Object.entries({ ...before?.annotations, ...annotations })
  // A null is needed only to hide an annotation of the manifest.
  const kept = all.filter(([key, value]) => value !== null || Object.hasOwn(manifestAnnotations, key))
  return { status, annotations: Object.fromEntries(kept) }
}

/** Parses a status file. Returns null if it is malformed or describes an object that does not belong at this path. */
function parseStatusFile(text: string, path: string): Readonly<{ ref: ObjectRef; written: WrittenStatus }> | null {
  const { status, metadata } = asRecord(tryParseJson(text))
  const { annotations = {} } = asRecord(metadata)

  const kind = path.startsWith(getKindDirectory(RESERVATION_KIND)) ? RESERVATION_KIND : 'Service'
  const ref = { ...getUnvalidatedRef({ metadata }), kind }
  if (getStatusFilePath(ref) !== path || !isRecord(status) || !isAnnotations(annotations)) return null
  return { ref, written: { status, annotations } }
}

function isAnnotations(fields: unknown): fields is Record<string, string | null> {
  return isRecord(fields) && Object.values(fields).every((value) => value === null || typeof value === 'string')
}
