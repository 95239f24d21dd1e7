// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the run time of the bundled `metallb status` and `metallb explain` against a controller with 2,000 Services.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { buildBundle } from '../../tools/bundle.ts'
import { DaemonProcess, LAUNCHER_PATH } from '../packaging/daemon-process.ts'
import { type Measurement, median } from './measurement.ts'
import { compareWithNodeStartup } from './node-startup.ts'

const SERVICES = 2000
const ROUNDS = 7
const MAX_STARTUP_RATIO = 16

/** The last Service gets no address, so that `explain` has to search for a remediation. */
export async function bench(): Promise<readonly Measurement[]> {
  await buildBundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-cli-queries-'))
  const [manifests, runDirectory] = [join(directory, 'manifests'), join(directory, 'run')]
  for (const folder of [manifests, runDirectory]) mkdirSync(folder, { mode: 0o700 })
  writeFileSync(join(manifests, 'all.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items: buildObjects() }))
  const controller = new DaemonProcess([
    LAUNCHER_PATH,
    'controller',
    '--manifests',
    manifests,
    '--run-dir',
    runDirectory,
  ])
  try {
    await controller.ready
    const name = `${SERVICES.toLocaleString('en-US')} Services: metallb`
    return [
      compareWithNodeStartup(`${name} status`, await measureCommandMs(runDirectory, 'status'), MAX_STARTUP_RATIO),
      compareWithNodeStartup(
        `${name} explain service, with a change that helps`,
        await measureCommandMs(runDirectory, 'explain', 'service', `default/service-${SERVICES}`),
        MAX_STARTUP_RATIO,
      ),
    ]
  } finally {
    await controller.stop()
    rmSync(directory, { recursive: true })
  }
}

function buildMetallbObject(kind: string, spec: object): object {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name: 'a', namespace: 'metallb-system' }, spec }
}

function buildObjects(): readonly object[] {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  return [
    // Enough addresses for all Services except the last.
    buildMetallbObject('IPAddressPool', { addresses: ['10.0.0.0-10.0.7.207'] }),
    buildMetallbObject('L2Advertisement', {}),
    { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1' } },
    ...Array.from({ length: SERVICES + 1 }, (_, index) => {
      const creationTimestamp = new Date(index * 1000).toISOString()
      const metadata = { name: `service-${index}`, namespace: 'default', creationTimestamp }
      return { apiVersion: 'v1', kind: 'Service', metadata, spec }
    }),
  ]
}

async function measureCommandMs(runDirectory: string, ...command: readonly string[]): Promise<number> {
  const times: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now()
    const exited = promisify(execFile)(LAUNCHER_PATH, [...command, '--run-dir', runDirectory], { maxBuffer: 2 ** 24 })
    const { code } = await exited.then(
      () => ({ code: 0 }),
      (error: { code: number }) => error, // Exit status 1 is expected, because one Service has no address.
    )
    if (code !== 1) throw new Error(`${command.join(' ')} exited with status ${code}`)
    times.push(performance.now() - startMs)
  }
  return median(times)
}
