// SPDX-License-Identifier: Apache-2.0
/** Builds the images of a release from the Dockerfile, and describes each with an SBOM. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ARCHITECTURES, type Architecture, IMAGE_NAMES, VERSION } from '../build/images.ts'
import { createReproducibleTar, getBlobPath, type OciDescriptor, OciLayout } from './oci-layout.ts'
import { buildSbom, type ImageContents, readImageContents } from './sbom.ts'

/** The fields of an OCI image index or manifest that refer to other blobs. */
type OciDocument = Readonly<{ manifests?: readonly OciDescriptor[]; layers?: readonly OciDescriptor[] }>

const TAGS = [VERSION, `${VERSION}-debug`]

/**
 * Writes into `directory` the OCI layout images/, its archive, images.txt and an SBOM for each image and architecture.
 * `repository` is the part of the image names before `/controller`. Throws if the build fails.
 */
export function writeReleaseImages(directory: string, repository: string): void {
  const images = join(directory, 'images')
  buildImages(images)

  const built = readDocument(images, 'index.json').manifests ?? []
  const named: Record<string, OciDescriptor> = {}
  for (const tag of TAGS) {
    for (const name of IMAGE_NAMES) {
      const index = built.find(
        ({ annotations }) => annotations?.['org.opencontainers.image.ref.name'] === `${name}:${tag}`,
      )
      if (!index) throw new Error(`tools/build/container-build did not write ${name}:${tag} to ${images}`)
      named[`${repository}/${name}:${tag}`] = index

      const { manifests = [] } = readDocument(images, getBlobPath(index))
      for (const architecture of ARCHITECTURES) {
        const image = manifests.find(({ platform }) => platform?.architecture === architecture)
        if (!image) throw new Error(`tools/build/container-build did not build ${name}:${tag} for ${architecture}`)

        const contents = inspectImage(images, image, architecture)
        const sbom = buildSbom({ name: `${repository}/${name}`, digest: image.digest, contents })
        writeFileSync(join(directory, `${name}-${tag}-${architecture}.cdx.json`), `${JSON.stringify(sbom, null, 2)}\n`)
      }
    }
  }

  new OciLayout(images).writeIndex(named)
  writeFileSync(join(directory, `metallb-ts-images-${VERSION}.tar`), createReproducibleTar(images))
  writeFileSync(join(directory, 'images.txt'), `${Object.keys(named).join('\n')}\n`)
}

/** Runs buildah unless CONTAINER_ENGINE names podman, because Docker's default builder cannot write an OCI layout. */
function buildImages(layout: string): void {
  const env = { ...process.env, CONTAINER_ENGINE: process.env['CONTAINER_ENGINE'] || 'buildah' }
  const baseImage = process.env['BASE_IMAGE'] || runTool('build-base-image', [], env).trim()
  const platforms = ARCHITECTURES.map((architecture) => `linux/${architecture}`).join(',')
  const args = ['--platforms', platforms, '--debug', '--update-libraries', '--oci-layout', layout]
  runTool('container-build', args, { ...env, BASE_IMAGE: baseImage })
}

function runTool(name: string, args: readonly string[], env: NodeJS.ProcessEnv): string {
  return execFileSync(join(import.meta.dirname, '../build', name), args, {
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}

function readDocument(layout: string, path: string): OciDocument {
  return JSON.parse(readFileSync(join(layout, path), 'utf8'))
}

function inspectImage(layout: string, image: OciDescriptor, architecture: Architecture): ImageContents {
  const root = mkdtempSync(join(tmpdir(), 'metallb-image-'))
  try {
    for (const layer of readDocument(layout, getBlobPath(image)).layers ?? []) {
      execFileSync('tar', ['--extract', '--file', join(layout, getBlobPath(layer)), '--directory', root])
    }
    return readImageContents(architecture, root)
  } finally {
    rmSync(root, { recursive: true })
  }
}
