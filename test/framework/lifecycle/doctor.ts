// SPDX-License-Identifier: Apache-2.0
/** Runs `doctor --probe` against the cluster of the lifecycle test. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import type { DoctorResponse } from '../../../src/diagnostics/run-doctor-checks.ts'
import type { DoctorVerdict } from './doctor-oracle.ts'
import type { LifecycleFixture } from './fixture.ts'

const PLUGIN = join(import.meta.dirname, '../../../bin/kubectl-metallb')
const TIMEOUT_MS = 90_000

/** Returns the verdict, and the messages of the findings for the log. Throws if `doctor` prints no report. */
export async function runDoctor({ server }: LifecycleFixture): Promise<DoctorVerdict & { messages: string[] }> {
  const options = { env: { ...process.env, KUBECONFIG: server.kubeconfig }, timeout: TIMEOUT_MS }
  return await new Promise((resolve, reject) => {
    const child = execFile(PLUGIN, ['doctor', '--probe', '--output=json'], options, (_, stdout, stderr) => {
      if (!stdout.startsWith('{')) return reject(new Error(`doctor printed no report: ${stderr}`))
      const { findings, checks }: DoctorResponse = JSON.parse(stdout)
      const notChecked = checks.flatMap((check) => check.notChecked)
      const messages = [
        ...findings.map(
          ({ severity, code, concerns = [], message }) => `${severity} ${code} (${concerns.join(', ')}): ${message}`,
        ),
        ...checks.flatMap(({ subject, result, summary }) =>
          result === 'unknown' ? `unknown: ${subject}: ${summary}` : [],
        ),
        ...notChecked.map((line) => `not checked: ${line}`),
      ]
      resolve({ exitStatus: child.exitCode, findings, notChecked, messages })
    })
  })
}
