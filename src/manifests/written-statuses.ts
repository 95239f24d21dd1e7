// SPDX-License-Identifier: Apache-2.0
/**
 * Statuses and annotations that the controller writes in manifest directory mode. Every reader of the directory
 * overlays them on the Services from the manifests.
 */
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isNote, type KubeObject, RESERVATION, refOf, type StatusWrite } from '../lib/object.ts'
import { generalProblem, type ObjectRef, type Problem } from '../lib/problem.ts'
import { fieldsOf, isRecord, parsedJson, textAt } from '../lib/unchecked.ts'
import { type FileReading, readFile } from './files.ts'
import { isMetallb } from './kinds.ts'
import { folderOf, type StatusFiles, statusPath } from './status-files.ts'

/**
 * The status and annotations that the controller wrote for an object. A null annotation hides one in the manifest,
 * because a manifest exported from a cluster includes MetalLB's annotations.
 */
export type Written = Readonly<{
  status: Readonly<Record<string, unknown>>
  annotations: Readonly<Record<string, string | null>>
}>

/** A cached status file. `written` is its last valid content, and `id` identifies the content that was read last. */
type Known = Readonly<{ id: string; written: Written | undefined; problem?: Problem; note?: KubeObject }>

/** Kinds that users define in manifests and for which the controller writes a status. */
const WITH_STATUS = ['Service', 'IPAddressPool', RESERVATION]

const RESERVATIONS = 'ipam.metallb.io/v1alpha1'

/**
 * Reads and writes the status files of a manifest directory, and caches them for merging into the manifests' objects.
 */
export class WrittenStatuses {
  readonly #files: StatusFiles
  /** The kinds whose status files `refresh` reads. */
  readonly #kinds: readonly string[]
  /** Cached status files by path. */
  readonly #known = new Map<string, Known>()

  /**
   * Creates the overlay. A speaker also tracks the statuses of AddressReservations; the controller writes those and
   * reads them only at startup.
   */
  constructor(files: StatusFiles, role: 'controller' | 'speaker' = 'controller') {
    this.#kinds = role === 'speaker' ? ['Service', RESERVATION] : ['Service']
    this.#files = files
  }

  /** The subdirectories of `.status` that `refresh` reads. */
  get folders(): readonly string[] {
    return this.#kinds.map(folderOf)
  }

  /**
   * Returns the controller's retention records that `refresh` has read. They have no manifest; `getStatus` returns
   * their status.
   */
  listNotes(): readonly KubeObject[] {
    return [...this.#known.values()].flatMap(({ note }) => note ?? [])
  }

  /**
   * Returns the status and annotations written for an object, or undefined if there are none or `refresh` does not read
   * its kind.
   */
  of(manifest: KubeObject): Written | undefined {
    return this.#known.get(statusPath(refOf(manifest)))?.written
  }

  /**
   * Reads the AddressReservation statuses that a previous controller wrote, as objects without a spec. Unreadable files
   * are skipped.
   */
  reservations(): readonly KubeObject[] {
    return this.#files.list(folderOf(RESERVATION)).flatMap((path) => {
      const reading = readFile(join(this.#files.root, path), undefined)
      const { status, metadata } = fieldsOf(reading.type === 'read' ? parsedJson(String(reading.bytes)) : null)
      const place = { namespace: textAt(metadata, 'namespace'), name: textAt(metadata, 'name') }
      if (statusPath({ kind: RESERVATION, ...place }) !== path || !isRecord(status)) return []
      return {
        apiVersion: RESERVATIONS,
        kind: RESERVATION,
        metadata: { ...place, labels: {}, annotations: {} },
        status,
      }
    })
  }

  problems(): Problem[] {
    return [...this.#known.values()].flatMap(({ problem }) => problem ?? [])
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
    const path = statusPath(write.object)
    if (isNote(write.object) && Object.keys(write.status).length === 0) {
      this.#files.remove(path)
      return true
    }
    const written = rewrite(this.#known.get(path)?.written, write, manifest)
    const { status, annotations } = written
    const apiVersion = manifest?.apiVersion ?? (kind === RESERVATION ? RESERVATIONS : 'metallb.io/v1beta1')
    this.#files.write(path, { apiVersion, kind, metadata: { name, namespace, annotations }, status })
    // Caching the write keeps the next refresh from reporting it as a change.
    if (kind === 'Service') this.#known.set(path, { id: '', written })
    return true
  }

  /** Removes the status file of an object that was deleted from the manifests. Throws OperationalError on failure. */
  forget(object: KubeObject): void {
    if (WITH_STATUS.includes(object.kind) || isMetallb(object.apiVersion)) this.#files.remove(statusPath(refOf(object)))
  }

  /**
   * Removes the status files of objects that were deleted while no controller was running. Throws OperationalError on
   * failure.
   */
  sweep(existing: readonly ObjectRef[]): void {
    const wanted = new Set([...existing, ...this.reservations().map(refOf).filter(isNote)].map(statusPath))
    for (const path of WITH_STATUS.flatMap((kind) => this.#files.list(folderOf(kind))))
      if (!wanted.has(path)) this.#files.remove(path)
  }

  /** Reloads the status files that have changed on disk. */
  *refresh(): Generator<void> {
    const listed = this.folders.flatMap((folder) => this.#files.list(folder))
    const paths = new Set(listed.filter((path) => path.endsWith('.json')))
    for (const path of this.#known.keys()) if (!paths.has(path)) this.#known.delete(path)
    for (const path of paths) {
      const before = this.#known.get(path)
      const reading = readFile(join(this.#files.root, path), before?.id)
      if (reading.type === 'gone') this.#known.delete(path)
      else if (reading.type !== 'unchanged') this.#known.set(path, this.#read(path, reading, before?.written))
      yield
    }
  }

  #read(path: string, reading: Extract<FileReading, { id: string }>, before: Written | undefined): Known {
    const { id } = reading
    const parsed = reading.type === 'read' ? parse(String(reading.bytes), path) : null
    if (parsed) {
      const { ref, written } = parsed
      const metadata = { namespace: ref.namespace, name: ref.name, labels: {}, annotations: {} }
      const note = isNote(ref) && { note: { apiVersion: RESERVATIONS, kind: RESERVATION, metadata } }
      return { id, written: isDeepStrictEqual(written, before) ? before : written, ...note }
    }
    const file = join(this.#files.root, path)
    const message = `${file} is not what the controller wrote; remove it, and the controller writes it anew`
    const object = { kind: 'Service', namespace: '', name: '' }
    return { id, written: before, problem: { ...generalProblem('error', 'unreadableStatus', message), object, file } }
  }
}

/** Merges an object's manifest with the status and annotations that the controller wrote, which take precedence. */
export function overlay(manifest: KubeObject, written: Written | undefined): KubeObject {
  if (!written) return manifest
  const annotations = { ...manifest.metadata.annotations, ...written.annotations }
  const kept = Object.entries(annotations).filter((entry): entry is [string, string] => entry[1] !== null)
  return {
    ...manifest,
    metadata: { ...manifest.metadata, annotations: Object.fromEntries(kept) },
    status: written.status,
  }
}

/**
 * Applies a status write to the previously written state. The status is replaced; annotations are merged by key and
 * stay until they are removed.
 */
export function rewrite(
  before: Written | undefined,
  { status, annotations }: Pick<StatusWrite, 'status' | 'annotations'>,
  manifest: KubeObject | undefined,
): Written {
  const own = manifest?.metadata.annotations ?? {}
  const all = Object.entries({ ...before?.annotations, ...annotations })
  return {
    status,
    annotations: Object.fromEntries(all.filter(([key, value]) => value !== null || Object.hasOwn(own, key))),
  }
}

/** Parses a status file. Returns null if it is malformed or describes an object that does not belong at this path. */
function parse(text: string, path: string): Readonly<{ ref: ObjectRef; written: Written }> | null {
  const { status, metadata } = fieldsOf(parsedJson(text))
  const { annotations = {} } = fieldsOf(metadata)
  const kind = path.startsWith(folderOf(RESERVATION)) ? RESERVATION : 'Service'
  const ref = { kind, namespace: textAt(metadata, 'namespace'), name: textAt(metadata, 'name') }
  if (statusPath(ref) !== path || !isRecord(status) || !isAnnotations(annotations)) return null
  return { ref, written: { status, annotations } }
}

function isAnnotations(fields: unknown): fields is Record<string, string | null> {
  return isRecord(fields) && Object.values(fields).every((value) => value === null || typeof value === 'string')
}
