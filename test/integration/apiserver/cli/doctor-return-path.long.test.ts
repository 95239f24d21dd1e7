// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the advice of `doctor` for a pool on a second interface, with a real controller and speaker and without the
 * nftables agent. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { delimiter, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { startLeader, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildEndpointSlice, buildMetallbObject, buildService } from '../../../framework/apiserver/object-builders.ts'
import { MemberlistFixture } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const TIMEOUT_MS = 60_000
let fixture: MemberlistFixture
let controller: MetallbProcess

/** Runs a shell command as the administrator, with kubectl and its plugin. Returns stdout and stderr. */
function runAsAdmin(command: string): Promise<string> {
  const { kubectl, kubeconfig } = fixture.server
  const PATH = [dirname(kubectl), join(import.meta.dirname, '../../../../bin'), process.env['PATH']].join(delimiter)
  const env = { ...process.env, PATH, KUBECONFIG: kubeconfig }
  return new Promise((resolve) => {
    execFile('sh', ['-c', command], { env }, (_error, stdout, stderr) => resolve(stdout + stderr))
  })
}

/** Polls `doctor` until it has a finding with this code and none with `absentCode`. Returns the finding. */
function waitForFinding(code: string, absentCode = ''): Promise<unknown> {
  let output = ''
  const find = async () => {
    output = await runAsAdmin('kubectl metallb doctor -o json 2>/dev/null')
    const findings = getNestedList(JSON.parse(output), 'findings')
    const [present, absent] = [code, absentCode].map((one) =>
      findings.find((item) => getNestedString(item, 'code') === one),
    )
    return absent ? undefined : present
  }
  return pollUntil(find, () => `doctor should report ${code} and not "${absentCode}": ${output}`, TIMEOUT_MS)
}

const buildDmz = (spec: object = {}) =>
  buildMetallbObject('IPAddressPool', 'lan', { addresses: ['10.0.5.16/28'], ...spec })

before(async () => {
  fixture = await MemberlistFixture.create()
  await fixture.fixNodeAddresses()
  const { client } = fixture.server
  await applyManifests(client, [buildDmz(), buildService('web'), buildEndpointSlice('web', ['node-1'])])
  await runAsAdmin(`kubectl delete node node-2; kubectl -n metallb-system delete pod speaker-of-node-2 --force
    ip -n node-1 link add eth1 type veth peer name dmz netns client
    ip -n client address add 10.0.5.1/24 dev dmz; ip -n client link set dmz up
    ip -n node-1 address add 10.0.5.11/24 dev eth1; ip -n node-1 link set eth1 up
    ip -n node-1 route replace default via 192.168.1.200; ip -n node-1 route add default via 10.0.5.1 metric 200`)
  await fixture.startSpeaker('node-1')
  controller = await startLeader(fixture.server.createKubeconfig('controller'))
  assert.equal(await waitForAddress(fixture.server, 'web'), '10.0.5.16')
})
after(async () => {
  await controller.kill()
  await fixture.close()
})

test("doctor prints a patch with the observed router, and then asks for the speaker's return path", async () => {
  const finding = await waitForFinding('poolOnSecondaryInterface')
  assert.equal(getNestedString(finding, 'severity'), 'note')
  assert.match(
    await runAsAdmin('kubectl metallb explain service/web'),
    mention('return path', 'routing table', 'no gateway'),
  )
  assert.match(await runAsAdmin(getNestedString(finding, 'fix')), /^ipaddresspool\.metallb\.io\/lan patched\n$/)
  const next = await waitForFinding('returnPathOff', 'poolOnSecondaryInterface')
  assert.match(getNestedString(next, 'message'), /speaker\.returnPath=true/)
  assert.match(await runAsAdmin('kubectl metallb get pools'), /GATEWAYS\nlan .* 10\.0\.5\.1\n/)
})

test('a gateway inside the pool that bypasses the webhook is not allocated, and no Service loses its address', async () => {
  const { client } = fixture.server
  await client.apply(buildDmz({ gateways: ['10.0.5.17'] }))
  await controller.waitForLog((line) => JSON.stringify(line).includes('gatewayInPool'))
  await waitForFinding('gatewayInPool')
  await client.apply(buildService('next'))
  assert.equal(await waitForAddress(fixture.server, 'next'), '10.0.5.18')
  assert.equal(await waitForAddress(fixture.server, 'web'), '10.0.5.16')
  await fixture.waitForL2Status('web', 'node-1')
})

test('doctor reports a gateway outside the networks of the nodes', async () => {
  await fixture.server.client.apply(buildDmz({ gateways: ['10.0.6.1'] }))
  assert.match(getNestedString(await waitForFinding('gatewayNotOnLink'), 'message'), mention('10.0.6.1', '10.0.5.0/24'))
})

test('explain shows the gateway that a speaker with --return-path has probed, and doctor reports an outdated CRD', async () => {
  await fixture.getSpeaker('node-1').kill()
  await fixture.startSpeaker('node-1', ['--return-path'])
  assert.match(
    getNestedString(await waitForFinding('gatewayNotOnLink', 'returnPathOff'), 'message'),
    mention('on no link'),
  )
  await fixture.server.client.apply(buildDmz({ gateways: ['10.0.5.1'] }))
  const answer = mention('node-1 gateway 10.0.5.1', 'eth1 answers')
  const isExplained = async () => answer.test(await runAsAdmin('kubectl metallb explain service/web')) || undefined
  await pollUntil(isExplained, () => 'explain should show the gateway', TIMEOUT_MS)

  const path = '/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/returnPath'
  await runAsAdmin(
    `kubectl patch crd configurationstates.metallb.io --type json -p '[{"op":"remove","path":"${path}"}]'`,
  )
  await fixture.server.client.apply(buildDmz({ gateways: ['10.0.6.1'] }))
  assert.match(getNestedString(await waitForFinding('crdOutdated', 'returnPathOff'), 'message'), /spec\.gateways/)
})
