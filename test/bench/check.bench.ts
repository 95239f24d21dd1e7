// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the run time of the bundled `metallb check`, as a CI job would see it, for one object and for 10,000
 * documents.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildBundle } from '../../tools/build/bundle.ts'
import { LAUNCHER_PATH } from '../packaging/daemon-process.ts'
import { selectByScale } from './bench-scale.ts'
import { buildRatio, type Measurement, median } from './measurement.ts'
import { compareWithNodeStartup } from './node-startup.ts'

const DOCUMENTS = 10_000
const ROUNDS = selectByScale({ test: 3, bench: 5, record: 5 })

/** Compares run times from process start to exit. */
export async function bench(): Promise<readonly Measurement[]> {
  await buildBundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-bench-'))
  try {
    const services = Array.from({ length: DOCUMENTS - 2 }, (_, index) => index)
    const valid = [POOL, ADVERTISEMENT, ...services.map((index) => formatServiceYaml(index, CURRENT_PREFIX))]
    const deprecated = [POOL, ADVERTISEMENT, ...services.map((index) => formatServiceYaml(index, DEPRECATED_PREFIX))]
    return [
      compareWithNodeStartup('check: one document', measureMedianMs(directory, [POOL]), 8),
      measureGrowth('check: valid documents', directory, valid),
      measureGrowth('check: documents with a problem in each', directory, deprecated),
    ]
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** The threshold is that of linear growth. */
function measureGrowth(name: string, directory: string, documents: readonly string[]): Measurement {
  const ms = measureMedianMs(directory, documents)
  const baselineMs = measureMedianMs(directory, documents.slice(0, DOCUMENTS / 10))
  return buildRatio(`${name}, 10,000 against 1,000`, { ms, baselineMs }, 10)
}

function measureMedianMs(directory: string, documents: readonly string[]): number {
  const file = join(directory, 'objects.yaml')
  writeFileSync(file, documents.join('---\n'))
  return median(Array.from({ length: ROUNDS }, () => measureCheckMs(file, documents.length)))
}

function measureCheckMs(file: string, objects: number): number {
  const started = performance.now()
  const { stdout, status } = spawnSync(LAUNCHER_PATH, ['check', file], { encoding: 'utf8', maxBuffer: 2 ** 28 })
  const elapsedMs = performance.now() - started
  if (status !== 0 || !stdout.includes(` in ${objects} object`))
    throw new Error(`check exited with status ${status}: ${stdout}`)
  return elapsedMs
}

const POOL = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: benchmark
  namespace: metallb-system
spec:
  addresses:
    - 198.18.0.0/15
`

const ADVERTISEMENT = `apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata:
  name: benchmark
  namespace: metallb-system
`

const CURRENT_PREFIX = 'metallb.io'
const DEPRECATED_PREFIX = 'metallb.universe.tf'

function formatServiceYaml(index: number, prefix: string): string {
  return `apiVersion: v1
kind: Service
metadata:
  name: service-${index}
  annotations:
    ${prefix}/loadBalancerIPs: 198.18.${Math.floor(index / 250)}.${index % 250}
spec:
  type: LoadBalancer
  selector:
    app: service-${index}
  ports:
    - name: http
      protocol: TCP
      port: 80
      targetPort: 8080
`
}
