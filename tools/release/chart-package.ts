// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the Helm chart's package, repository index and OCI artifact. Unlike `helm package`, which embeds the current
 * time, the output is reproducible.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { parse, stringify } from 'yaml'
import { computeDigest, createReproducibleTar, type OciDescriptor, type OciLayout } from './oci-layout.ts'

export type ChartPackage = Readonly<{ metadata: Chart; content: Buffer }>
type Chart = Readonly<{ name: string; version: string; annotations?: Readonly<Record<string, string>> }>

const CONFIG = 'application/vnd.cncf.helm.config.v1+json'
const CONTENT = 'application/vnd.cncf.helm.chart.content.v1.tar+gzip'

/**
 * Packages the chart in `directory`, with `registry` as its default image registry. `images` are listed in the Artifact
 * Hub annotation.
 */
export function packChart(directory: string, registry: string, images: readonly string[]): ChartPackage {
  const chart: Chart = parse(readFileSync(join(directory, 'Chart.yaml'), 'utf8'))
  const list = stringify(images.map((image) => ({ name: /([^/]+):/.exec(image)?.[1], image })))
  const metadata = { ...chart, annotations: { ...chart.annotations, 'artifacthub.io/images': list } }

  const work = mkdtempSync(join(tmpdir(), 'metallb-chart-'))
  try {
    const copy = join(work, chart.name)
    cpSync(directory, copy, { recursive: true, dereference: true })
    writeFileSync(join(copy, 'Chart.yaml'), stringify(metadata))

    const values = readFileSync(join(copy, 'values.yaml'), 'utf8')
    writeFileSync(join(copy, 'values.yaml'), values.replace(/^( {2}registry:) localhost$/m, `$1 ${registry}`))

    return { metadata, content: gzipSync(createReproducibleTar(work)) }
  } finally {
    rmSync(work, { recursive: true })
  }
}

/**
 * Renders the index.yaml of a Helm repository that contains only this package, in the same directory. `created` is an
 * ISO 8601 time.
 */
export function renderRepositoryIndex({ metadata, content }: ChartPackage, file: string, created: string): string {
  const entry = { ...metadata, created, digest: computeDigest(content).replace('sha256:', ''), urls: [basename(file)] }
  return stringify({ apiVersion: 'v1', entries: { [metadata.name]: [entry] }, generated: created })
}

/** Adds the package to an OCI layout in the format that `helm push` uses. */
export function addChartToLayout(layout: OciLayout, { metadata, content }: ChartPackage): OciDescriptor {
  return layout.addManifest({ config: layout.addBlob(CONFIG, metadata), layers: [layout.addBlob(CONTENT, content)] })
}
