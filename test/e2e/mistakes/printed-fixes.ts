// SPDX-License-Identifier: Apache-2.0
/** Applies the commands that `doctor` and `explain` print as the fix for a mistake, and then asks the client. */
import assert from 'node:assert/strict'
import type { ExplainResponse } from '../../../src/diagnostics/explain-response.ts'
import type { DoctorResponse } from '../../../src/diagnostics/run-doctor-checks.ts'
import { type Finding, getAffectedObjectNames } from '../../../src/findings/finding.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import type { AdminShellFixture } from './fixture.ts'

const TIMEOUT_MS = 60_000
const POLL_INTERVAL_MS = 500

/** What a test case says about the commands that are printed for its mistake. */
export type PrintedFixExpectation = Readonly<{
  /** The affected Service in the namespace `default`. If there is none, the client requests `web`. */
  service?: string | undefined
  /** Whether a command must be printed. Commands are applied regardless. */
  printsFix?: true | undefined
}>

type Mistake = PrintedFixExpectation &
  Readonly<{
    inject: (admin: AdminShellFixture) => Promise<unknown>
    /** Tells the mistake's findings from those of concurrent ones. A finding about `service` always counts. */
    isOwnFinding: (finding: Finding) => boolean
  }>

/** Runs each printed command on its own, and asserts that it ends the advice and lets the client through. */
export async function applyPrintedFixes(admin: AdminShellFixture, mistake: Mistake): Promise<void> {
  const { service = 'web', printsFix, inject } = mistake
  const fixes = [...(await listPrintedFixes(admin, mistake))]
  assert.ok(fixes.length > 0 || !printsFix, 'neither doctor nor explain prints a command')
  for (const [at, [command, nodes]] of fixes.entries()) {
    const waitUntilPrinted = async (isPrinted: boolean) => {
      await waitUntil(
        async () => (await listPrintedFixes(admin, mistake)).has(command) === isPrinted,
        `this is ${isPrinted ? '' : 'no longer '}printed: ${command}`,
        { timeoutMs: TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS },
      )
    }
    // The previous command has repaired the mistake.
    if (at > 0) await inject(admin).then(() => waitUntilPrinted(true))
    if (nodes.length === 0) await admin.mustRun(command)
    for (const node of nodes) {
      admin.record(`on ${node}: ${command}`)
      await admin.getNode(node).host.run(['sh', '-c', command])
    }
    await waitUntilPrinted(false)
    await assertReachable(admin, service)
  }
}

/** Returns each command with the nodes to run it on, which are none for `kubectl`. */
async function listPrintedFixes(
  admin: AdminShellFixture,
  { service, isOwnFinding }: Mistake,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const runJson = async (command: string) => JSON.parse((await admin.run(`kubectl metallb ${command} -o json`)).stdout)
  const { findings }: DoctorResponse = await runJson('doctor')
  const explanation: ExplainResponse | undefined = service && (await runJson(`explain service ${service}`))
  const fixes = new Map<string, readonly string[]>()
  for (const finding of findings) {
    const { fix, concerns } = finding
    if (fix !== '' && (isOwnFinding(finding) || concerns?.includes(`Service default/${service}`))) {
      fixes.set(fix, fix.startsWith('kubectl') ? [] : getAffectedObjectNames(finding, 'Node'))
    }
  }
  if (explanation?.remediation) fixes.set(explanation.remediation.fix, [])
  return fixes
}

/** Waits until the client reaches the first port of a Service. */
export async function assertReachable(admin: AdminShellFixture, service: string): Promise<void> {
  const [ip = ''] = await admin.waitForAddresses(service)
  const port = await admin.mustRun(`kubectl get service ${service} -o 'jsonpath={.spec.ports[0].port}'`)
  // With a cached MAC address, the client would get through even if no node announced the address.
  await admin.cluster.client.run(['ip', 'neighbor', 'flush', 'to', ip])
  await admin.waitForClient(ip, 'succeeds', Number(port))
}
