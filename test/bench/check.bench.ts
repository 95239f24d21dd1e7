// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the run time of the bundled `metallb check`, as a CI job would see it, for one object and for 10,000
 * documents.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildBundle } from '../../tools/bundle.ts'
import { LAUNCHER_PATH } from '../packaging/daemon-process.ts'
import { selectByScale } from './bench-scale.ts'
import { type Measurement, median } from './measurement.ts'

const DOCUMENTS = 10_000
const ROUNDS = selectByScale({ test: 3, bench: 5, record: 5 })

/** Returns run times in milliseconds, from process start to exit. */
export async function bench(): Promise<readonly Measurement[]> {
  await buildBundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-bench-'))
  try {
    const services = Array.from({ length: DOCUMENTS - 2 }, (_, index) => index)
    const valid = [POOL, ADVERTISEMENT, ...services.map((index) => formatServiceYaml(index, CURRENT_PREFIX))]
    const deprecated = [POOL, ADVERTISEMENT, ...services.map((index) => formatServiceYaml(index, DEPRECATED_PREFIX))]
    const count = DOCUMENTS.toLocaleString('en-US')
    return [
      measureCheck('check: one document, start to end', { directory, documents: [POOL], threshold: 150 }),
      measureCheck(`check: ${count} documents`, { directory, documents: valid, threshold: 5000 }),
      measureCheck(`check: ${count} documents, a problem in each`, {
        directory,
        documents: deprecated,
        threshold: 5000,
      }),
    ]
  } finally {
    rmSync(directory, { recursive: true })
  }
}

type CheckWorkload = Readonly<{ directory: string; documents: readonly string[]; threshold: number }>

function measureCheck(name: string, { directory, documents, threshold }: CheckWorkload): Measurement {
  const file = join(directory, 'objects.yaml')
  writeFileSync(file, documents.join('---\n'))
  const rounds = Array.from({ length: ROUNDS }, () => measureCheckMs(file, documents.length))
  return { name, value: median(rounds), unit: 'ms', threshold }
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
