// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the run time of the bundled `metallb status` and `metallb explain` against a controller with 2,000 Services.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { bundle } from '../../tools/bundle.ts'
import { Daemon, LAUNCHER } from '../build/daemon.ts'
import { type Figure, median } from './figure.ts'

const SERVICES = 2000
const ROUNDS = 7
const BOUND_MS = 300

/** The last Service gets no address, so that `explain` has to search for a remediation. */
export async function bench(): Promise<readonly Figure[]> {
  await bundle()
  const directory = mkdtempSync(join(tmpdir(), 'metallb-questions-'))
  const [manifests, run] = [join(directory, 'manifests'), join(directory, 'run')]
  for (const folder of [manifests, run]) mkdirSync(folder, { mode: 0o700 })
  writeFileSync(join(manifests, 'all.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects() }))
  const controller = new Daemon([LAUNCHER, 'controller', '--manifests', manifests, '--run-dir', run])
  try {
    await controller.ready
    const name = `${SERVICES.toLocaleString('en-US')} Services: metallb`
    return [
      { name: `${name} status`, value: await answerMs(run, 'status'), unit: 'ms', bound: BOUND_MS },
      {
        name: `${name} explain service, with a change that helps`,
        value: await answerMs(run, 'explain', 'service', `default/service-${SERVICES}`),
        unit: 'ms',
        bound: BOUND_MS,
      },
    ]
  } finally {
    await controller.stop()
    rmSync(directory, { recursive: true })
  }
}

function metallb(kind: string, spec: object): object {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name: 'a', namespace: 'metallb-system' }, spec }
}

function objects(): readonly object[] {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  return [
    // Enough addresses for all Services except the last.
    metallb('IPAddressPool', { addresses: ['10.0.0.0-10.0.7.207'] }),
    metallb('L2Advertisement', {}),
    { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1' } },
    ...Array.from({ length: SERVICES + 1 }, (_, at) => {
      const creationTimestamp = new Date(at * 1000).toISOString()
      const metadata = { name: `service-${at}`, namespace: 'default', creationTimestamp }
      return { apiVersion: 'v1', kind: 'Service', metadata, spec }
    }),
  ]
}

async function answerMs(run: string, ...command: readonly string[]): Promise<number> {
  const times: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const began = performance.now()
    const ended = promisify(execFile)(LAUNCHER, [...command, '--run-dir', run], { maxBuffer: 2 ** 24 })
    const { code } = await ended.then(
      () => ({ code: 0 }),
      (thrown: { code: number }) => thrown, // Exit status 1 is expected, because one Service has no address.
    )
    if (code !== 1) throw new Error(`${command.join(' ')} exited with status ${code}`)
    times.push(performance.now() - began)
  }
  return median(times)
}
