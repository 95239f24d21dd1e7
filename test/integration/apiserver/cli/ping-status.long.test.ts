// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the ping status of a real speaker reaches `explain` and `doctor`. test/integration/netns/ping.test.ts
 * tests the replies.
 */
import '../../../framework/netns/enter-sandbox.ts'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { startLeader } from '../../../framework/apiserver/controller-fixture.ts'
import { buildEndpointSlice, buildService } from '../../../framework/apiserver/object-builders.ts'
import { MemberlistFixture } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { run } from '../../../framework/netns/run-command.ts'

const PLUGIN = join(import.meta.dirname, '../../../../bin/kubectl-metallb')

test('explain says that ping is on, and doctor names the node that cannot answer', async (t) => {
  const fixture = await MemberlistFixture.create()
  const { client, kubeconfig } = fixture.server
  const controller = await startLeader(fixture.server.createKubeconfig('controller'))
  t.after(async () => {
    await controller.kill()
    await fixture.close()
  })
  await fixture.fixNodeAddresses()
  await applyManifests(client, [buildService('web'), buildEndpointSlice('web', ['node-1'])])
  await run(['ip', '-n', 'node-2', 'link', 'add', 'cilium_host', 'type', 'bridge'])
  await Promise.all([fixture.startSpeaker('node-1', ['--ping']), fixture.startSpeaker('node-2', ['--ping'])])

  const waitForOutput = async (args: readonly string[], expected: RegExp) => {
    let output = ''
    const matches = async () => {
      output = await new Promise((resolve) => {
        execFile(PLUGIN, [...args, '--kubeconfig', kubeconfig], (_, stdout, stderr) => resolve(stdout + stderr))
      })
      return expected.test(output.replaceAll(/\s+/g, ' ')) || undefined
    }
    await pollUntil(matches, () => `${args.join(' ')} should print ${expected}:\n${output}`, 60_000)
  }
  await waitForOutput(['explain', 'service/web'], mention('ping on for', 'any client', 'no reply through', 'node-2'))
  await waitForOutput(['doctor'], mention('no ping', 'Service addresses', 'Cilium'))
})
