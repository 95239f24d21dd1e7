// SPDX-License-Identifier: Apache-2.0
/**
 * Writes OCI image layouts: content-addressed blobs and an index of named manifests. The output is reproducible, so it
 * contains no timestamps. The Helm chart is stored this way; the images' blobs come from the Dockerfile.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Architecture } from '../build/images.ts'

/** OCI content descriptor, which references a blob from a manifest or index. */
export type OciDescriptor = Readonly<{
  mediaType: string
  digest: string
  size: number
  platform?: Readonly<{ architecture: Architecture; os: 'linux' }>
  annotations?: Readonly<Record<string, string>>
}>
/** Config blob, layers and annotations of an OCI manifest. */
export type OciManifestContents = Readonly<{
  config: OciDescriptor
  layers: readonly OciDescriptor[]
  annotations?: OciDescriptor['annotations']
}>

const OCI_MANIFEST_MEDIA_TYPE = 'application/vnd.oci.image.manifest.v1+json'
const INDEX = 'application/vnd.oci.image.index.v1+json'
/** Buffer limit for tar output, larger than any directory that is packed. */
const MAX_BYTES = 1024 ** 3

export const computeDigest = (content: Buffer) => `sha256:${createHash('sha256').update(content).digest('hex')}`
/** Returns the path of a blob relative to the root of its OCI layout. */
export const getBlobPath = ({ digest }: OciDescriptor) => `blobs/${digest.replace(':', '/')}`

/** Packs a directory into a tar archive that does not depend on time or user. `names` defaults to all entries. */
export function createReproducibleTar(directory: string, names: readonly string[] = readdirSync(directory)): Buffer {
  const reproducibleFlags = ['--sort=name', '--format=gnu', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner']
  const args = ['--create', ...reproducibleFlags, '--mode=u=rwX,go=rX', '--directory', directory, ...names.toSorted()]
  return execFileSync('tar', args, { maxBuffer: MAX_BYTES })
}

export class OciLayout {
  readonly directory: string

  /** Opens the OCI layout in `directory`, and creates it if necessary. */
  constructor(directory: string) {
    this.directory = directory
    mkdirSync(join(directory, 'blobs/sha256'), { recursive: true })
    this.#writeJson('oci-layout', { imageLayoutVersion: '1.0.0' })
  }

  /** Stores bytes, or an object as JSON, as a blob and returns its descriptor. */
  addBlob(mediaType: string, content: Buffer | object): OciDescriptor {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const blob = { mediaType, digest: computeDigest(bytes), size: bytes.length }
    writeFileSync(join(this.directory, getBlobPath(blob)), bytes)
    return blob
  }

  /** Stores a manifest for an artifact. */
  addManifest(contents: OciManifestContents): OciDescriptor {
    return this.addBlob(OCI_MANIFEST_MEDIA_TYPE, { schemaVersion: 2, mediaType: OCI_MANIFEST_MEDIA_TYPE, ...contents })
  }

  /**
   * Writes index.json, which maps references such as `registry.example.org/metallb-ts/speaker:v1.0.0` to their
   * manifests.
   */
  writeIndex(named: Readonly<Record<string, OciDescriptor>>): void {
    const manifests = Object.entries(named).map(([name, blob]) => ({
      ...blob,
      // containerd reads the first annotation, and other tools read the second.
      annotations: { 'io.containerd.image.name': name, 'org.opencontainers.image.ref.name': name },
    }))
    this.#writeJson('index.json', { schemaVersion: 2, mediaType: INDEX, manifests })
  }

  #writeJson(name: string, content: object): void {
    writeFileSync(join(this.directory, name), JSON.stringify(content))
  }
}
