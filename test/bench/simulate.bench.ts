// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the bundled `metallb simulate` as users run it, on the manifests of a large cluster and of a minimal one.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildBundle } from '../../tools/build/bundle.ts'
import { LAUNCHER_PATH } from '../packaging/daemon-process.ts'
import { type Measurement, median } from './measurement.ts'
import { compareWithNodeStartup } from './node-startup.ts'

const SERVICES = 10_000
const NODES = 100
const ADVERTISEMENTS = 20
const STARTUP_ROUNDS = 5

/** Measures the time and peak RSS of one large run, and the time of a minimal run from start to exit. */
export async function bench(): Promise<readonly Measurement[]> {
  await buildBundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-simulate-'))
  try {
    const [largeDirectory, smallDirectory] = [join(directory, 'many'), join(directory, 'few')]
    writeManifests(largeDirectory, SERVICES, NODES)
    writeManifests(smallDirectory, 1, 1)
    const large = await runSimulate(largeDirectory)
    const starts: number[] = []
    for (let round = 0; round < STARTUP_ROUNDS; round++) starts.push((await runSimulate(smallDirectory)).ms)
    const label = `simulate: ${SERVICES.toLocaleString('en-US')} Services, ${NODES} nodes, ${ADVERTISEMENTS} advertisements`
    return [
      { name: label, value: large.ms / 1000, unit: 's', threshold: null },
      { name: `${label}, memory`, value: large.peakMb, unit: 'MB', threshold: 600 },
      { name: `${label}, output`, value: large.outputMb, unit: 'MB', threshold: null },
      compareWithNodeStartup('simulate: one Service', median(starts), 8),
    ]
  } finally {
    rmSync(directory, { recursive: true })
  }
}

type SimulateRunResult = Readonly<{ ms: number; peakMb: number; outputMb: number }>

async function runSimulate(directory: string): Promise<SimulateRunResult> {
  const started = performance.now()
  const child = spawn(LAUNCHER_PATH, ['simulate', directory, '-o', 'json'], { stdio: ['ignore', 'pipe', 'inherit'] })
  let bytes = 0
  let peakKb = 0
  child.stdout.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    peakKb = Math.max(peakKb, readPeakRssKb(child.pid))
  })
  const code = await new Promise((resolve) => child.on('close', resolve))
  if (code !== 0) throw new Error(`simulate exited with status ${String(code)}`)
  return { ms: performance.now() - started, peakMb: peakKb / 1024, outputMb: bytes / 1e6 }
}

/** Returns VmHWM, the peak RSS so far, in kB. The last sample therefore misses only growth after the final output. */
function readPeakRssKb(pid: number | undefined): number {
  try {
    return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0)
  } catch {
    return 0
  }
}

function writeManifests(directory: string, services: number, nodes: number): void {
  mkdirSync(directory)
  const names = Array.from({ length: nodes }, (_, index) => `worker-${String(index).padStart(3, '0')}`)
  const write = (name: string, items: readonly object[]): void => {
    writeFileSync(join(directory, name), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  }
  write(
    'nodes.json',
    names.map((name) => ({ apiVersion: 'v1', kind: 'Node', metadata: { name } })),
  )
  write('configuration.json', [
    buildMetallbObject('IPAddressPool', 'a', { addresses: ['10.0.0.0/16'] }),
    buildMetallbObject('BGPPeer', 'tor', { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.1' }, 'v1beta2'),
    buildMetallbObject('L2Advertisement', 'l2', {}),
    ...Array.from({ length: ADVERTISEMENTS }, (_, index) =>
      buildMetallbObject('BGPAdvertisement', `bgp-${index}`, { communities: [`64500:${index}`], localPref: 100 }),
    ),
  ])
  const indexes = Array.from({ length: services }, (_, index) => index)
  write(
    'services.json',
    indexes.map((index) => buildService(`web-${index}`)),
  )
  write(
    'slices.json',
    indexes.map((index) => buildEndpointSlice(`web-${index}`, names.slice(index % nodes).slice(0, 3))),
  )
}

function buildMetallbObject(kind: string, name: string, spec: object, version = 'v1beta1'): object {
  return { apiVersion: `metallb.io/${version}`, kind, metadata: { name, namespace: 'metallb-system' }, spec }
}

function buildService(name: string): object {
  const spec = { type: 'LoadBalancer', selector: { app: name }, ports: [{ port: 80 }] }
  return { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace: 'default', labels: { app: name } }, spec }
}

function buildEndpointSlice(name: string, nodes: readonly string[]): object {
  const metadata = { name: `${name}-x`, namespace: 'default', labels: { 'kubernetes.io/service-name': name } }
  const endpoints = nodes.map((nodeName) => ({ addresses: ['10.244.0.1'], nodeName, conditions: { ready: true } }))
  return { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, addressType: 'IPv4', endpoints }
}
