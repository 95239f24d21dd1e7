// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the bundled daemons as processes, and measures their startup time and memory, including a controller start with
 * 10,000 Services.
 */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildBundle } from '../../tools/build/bundle.ts'
import { DaemonProcess, LAUNCHER_PATH, UNSHARE_NETNS_ARGS } from '../framework/daemon-process.ts'
import { estimateWorkingSetMb } from '../framework/netns/working-set.ts'
import { selectByScale } from './bench-scale.ts'
import { type Measurement, median } from './measurement.ts'
import { compareWithNodeStartup } from './node-startup.ts'

const SERVICES = 10_000
const ROUNDS = selectByScale({ test: 3, bench: 5, record: 5 })
/** Long enough for the daemon to release its startup memory (src/daemon/lifecycle.ts). */
const WARM_UP_MS = 6000

/** Measures an idle speaker and a controller with 10,000 Services. */
export async function bench(): Promise<readonly Measurement[]> {
  await buildBundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-bench-'))
  try {
    return [
      ...(await measureSpeaker(join(directory, 'speaker'))),
      ...(await measureController(join(directory, 'many'))),
    ]
  } finally {
    rmSync(directory, { recursive: true })
  }
}

async function measureSpeaker(manifests: string): Promise<readonly Measurement[]> {
  mkdirSync(manifests)
  writeFileSync(join(manifests, 'objects.json'), JSON.stringify(buildList([buildPool(), buildNode('node-1')])))
  const command = [...UNSHARE_NETNS_ARGS, LAUNCHER_PATH, 'speaker', '--manifests', manifests, '--node-name', 'node-1']
  const rounds: { readyMs: number; workingSetMb: number }[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const speaker = new DaemonProcess(command)
    const readyMs = await speaker.ready
    await sleep(WARM_UP_MS)
    rounds.push({ readyMs, workingSetMb: estimateWorkingSetMb(speaker.child.pid) })
    await speaker.stop()
  }
  return [
    compareWithNodeStartup('speaker bundle: ready', median(rounds.map(({ readyMs }) => readyMs)), 8),
    {
      name: 'speaker bundle: idle working set',
      value: median(rounds.map(({ workingSetMb }) => workingSetMb)),
      unit: 'MB',
      threshold: 35,
    },
  ]
}

async function measureController(manifests: string): Promise<readonly Measurement[]> {
  mkdirSync(manifests)
  const services = Array.from({ length: SERVICES }, (_, index) => buildService(`service-${index}`))
  writeFileSync(join(manifests, 'objects.json'), JSON.stringify(buildList([buildPool(), ...services])))
  const command = [LAUNCHER_PATH, 'controller', '--manifests', manifests, '--log-level', 'info']
  const first = new DaemonProcess(command)
  const firstMs = await first.ready
  await waitForAddress(getStatusPath(manifests, `service-${SERVICES - 1}`))
  await first.stop()

  const restarts: number[] = []
  const changes: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const restarted = new DaemonProcess(command)
    restarts.push(await restarted.ready)
    changes.push(await measureNewService(manifests, `extra-${round}`))
    await restarted.stop()
  }
  const count = SERVICES.toLocaleString('en-US')
  return [
    { name: `controller: ${count} Services from nothing, ready`, value: firstMs, unit: 'ms', threshold: null },
    { name: `controller: restart over ${count} Services`, value: median(restarts), unit: 'ms', threshold: null },
    { name: `controller: one more among them, file to status`, value: median(changes), unit: 'ms', threshold: null },
  ]
}

/** Returns the milliseconds from creating a Service's manifest file until the controller has written its status. */
async function measureNewService(manifests: string, name: string): Promise<number> {
  const incoming = `${manifests}.incoming`
  writeFileSync(incoming, JSON.stringify(buildService(name)))
  const started = performance.now()
  renameSync(incoming, join(manifests, `${name}.json`))
  await waitForAddress(getStatusPath(manifests, name))
  return performance.now() - started
}

function getStatusPath(manifests: string, name: string): string {
  return join(manifests, `.status/services/default.${name}.json`)
}

/** Waits until the status file exists and contains an address. Throws after one minute. */
async function waitForAddress(file: string): Promise<void> {
  for (const endMs = performance.now() + 60_000; performance.now() < endMs; await sleep(1)) {
    const text = readFileOrEmpty(file)
    if (/"ip":\s*"198\./.test(text)) return
  }
  throw new Error(`the controller wrote no address to ${file}`)
}

function readFileOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

const buildList = (items: readonly object[]) => ({ apiVersion: 'v1', kind: 'List', items })

const buildNode = (name: string) => ({ apiVersion: 'v1', kind: 'Node', metadata: { name } })

const buildPool = () => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name: 'benchmark', namespace: 'metallb-system' },
  spec: { addresses: ['198.18.0.0/15'] },
})

const buildService = (name: string) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default' },
  spec: { type: 'LoadBalancer', selector: { app: name }, ports: [{ name: 'http', protocol: 'TCP', port: 80 }] },
})
