// SPDX-License-Identifier: Apache-2.0
/**
 * What the controller writes about objects: a status, and annotations. Every reader of the directory merges those of
 * Services into the Services of the manifests.
 */
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isNote, type KubeObject, RESERVATION, refOf, type StatusWrite } from '../lib/object.ts'
import { generalProblem, type ObjectRef, type Problem } from '../lib/problem.ts'
import { fieldsOf, isRecord, parsedJson, textAt } from '../lib/unchecked.ts'
import { type FileReading, readFile } from './files.ts'
import { isMetallb } from './kinds.ts'
import { folderOf, type StatusFiles, statusPath } from './status-files.ts'

/** `annotations`: null hides one that the manifest itself has (a copy from a cluster includes ours). */
export type Written = Readonly<{
  status: Readonly<Record<string, unknown>>
  annotations: Readonly<Record<string, string | null>>
}>

/** `written` has the last valid content of a file; `id` is that of the content that was read last. */
type Known = Readonly<{ id: string; written: Written | undefined; problem?: Problem; note?: KubeObject }>

/** The kinds that users write into files and that get a status from us. */
const WITH_STATUS = ['Service', 'IPAddressPool', RESERVATION]

const RESERVATIONS = 'ipam.metallb.io/v1alpha1'

export class WrittenStatuses {
  readonly #files: StatusFiles
  /** The kinds whose files `refresh` reads. */
  readonly #kinds: readonly string[]
  /** The files about these kinds, by path. */
  readonly #known = new Map<string, Known>()

  /** A speaker also follows the statuses of AddressReservations. The controller writes them, and reads them only at its start. */
  constructor(files: StatusFiles, role: 'controller' | 'speaker' = 'controller') {
    this.#kinds = role === 'speaker' ? ['Service', RESERVATION] : ['Service']
    this.#files = files
  }

  /** The directories below `.status` that `refresh` reads. */
  get folders(): readonly string[] {
    return this.#kinds.map(folderOf)
  }

  /** The controller's own AddressReservations that `refresh` has read. They have no manifest, and `of` returns their status. */
  listNotes(): readonly KubeObject[] {
    return [...this.#known.values()].flatMap(({ note }) => note ?? [])
  }

  /** What is written about an object of the manifests; undefined: nothing, or a kind that `refresh` does not read. */
  of(manifest: KubeObject): Written | undefined {
    return this.#known.get(statusPath(refOf(manifest)))?.written
  }

  /** What an earlier controller wrote about AddressReservations, as objects without a spec. Unreadable files are left out. */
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

  /** `manifest`: the object as it is in the files. False: the object is gone. Throws a Fault if the write failed. */
  write(write: StatusWrite, manifest: KubeObject | undefined): boolean {
    const { kind, namespace, name } = write.object
    // The Service was deleted meanwhile: a file now would give the address to a later one of that name.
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
    // Our own write is not to be read as a change.
    if (kind === 'Service') this.#known.set(path, { id: '', written })
    return true
  }

  /** The object is gone from the files, so what is written about it is removed. Throws a Fault. */
  forget(object: KubeObject): void {
    if (WITH_STATUS.includes(object.kind) || isMetallb(object.apiVersion)) this.#files.remove(statusPath(refOf(object)))
  }

  /** Removes what is written about objects that were deleted while no controller was running. Throws a Fault. */
  sweep(existing: readonly ObjectRef[]): void {
    const wanted = new Set([...existing, ...this.reservations().map(refOf).filter(isNote)].map(statusPath))
    for (const path of WITH_STATUS.flatMap((kind) => this.#files.list(folderOf(kind))))
      if (!wanted.has(path)) this.#files.remove(path)
  }

  /** Reads what has changed on disk. */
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

/** Merges a Service with what the controller wrote about it. The written status takes precedence. */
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

/** Replaces the status. Annotations are set one by one, and stay until they are removed. */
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

/** Null: the text is not what the controller writes into this file. */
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
