// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the manifests of examples/high-availability with a controller and two speakers, which get only the flags and
 * variables that hand-written workloads for MetalLB have. ../install/kubectl-drain-pdb.long.test.ts tests the scheduling.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildPodEnv, createPod } from '../../../framework/apiserver/emulated-pod.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildEndpointSlice, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { GuideClusterFixture } from './guide-fixture.ts'

const MANIFESTS = join(import.meta.dirname, '../../../../examples/high-availability/manifests')
const STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
const TIMEOUT_MS = 60_000
const MEMBERLIST_ENV = {
  MEMBERLIST_GOSSIP_INTERVAL: '150ms',
  MEMBERLIST_PUSH_PULL_INTERVAL: '20s',
  MEMBERLIST_SUSPICION_MULT: '6',
  MEMBERLIST_TCP_TIMEOUT: '7s',
}
const MEMBERLIST_SETTINGS = { gossipInterval: '150ms', pushPullInterval: '20s', suspicionMult: 6, tcpTimeout: '7s' }

type Speaker = Readonly<{ program: MetallbProcess; runDirectory: string }>

let cluster: GuideClusterFixture
let controller: MetallbProcess
/** The speaker of node-1. */
let speaker: Speaker

before(async () => {
  cluster = await GuideClusterFixture.create()
  const key = `--from-literal=secretkey=${randomBytes(32).toString('base64')}`
  await cluster.kubectlOrFail('-n', 'metallb-system', 'create', 'secret', 'generic', 'memberlist', key)
  controller = await cluster.startController({ args: ['--webhook-mode=enabled', '--port=7472'] })
  speaker = await startSpeaker('node-1', '192.0.2.11')
  await startSpeaker('node-2', '192.0.2.12')
})
after(async () => await cluster.close())

async function startSpeaker(node: string, address: string): Promise<Speaker> {
  runIp('address', 'add', `${address}/32`, 'dev', 'lo')
  await cluster.addNodes({ [node]: { address } })
  const pod = { component: 'speaker', name: `speaker-${node}`, node, address } as const
  await createPod(cluster.server, pod)
  const { METALLB_NAMESPACE: _namespace, METALLB_POD_NAME: _name, ...env } = await buildPodEnv(cluster.server, pod)
  const runDirectory = createScratchDirectory(node)
  const program = cluster.start('speaker', { env: { ...env, ...MEMBERLIST_ENV }, runDirectory })
  await program.waitForLog('ready', TIMEOUT_MS)
  return { program, runDirectory }
}

/** Waits until exactly these nodes have a ServiceL2Status for the example's Service. */
async function waitForAnnouncers(...nodes: readonly string[]): Promise<void> {
  await waitForObjects(cluster.client, `${STATUSES}?labelSelector=metallb.io/service-name%3Dportal`, {
    holds: (all) => [...all.values()].map((one) => getNestedString(one, 'status', 'node')).join() === nodes.join(),
    what: `portal is announced by [${nodes.join()}]`,
  })
}

async function readMemberlistDebug(): Promise<string> {
  const command = [LAUNCHER, 'speaker', '--memberlist-debug', '--run-dir', speaker.runDirectory]
  const { status, stdout, stderr } = await cluster.run(command)
  assert.deepEqual([status, stderr], [0, ''])
  return stdout
}

test('a controller with --port=7472 serves metrics by plain HTTP', async () => {
  const response = await fetch('http://127.0.0.1:7472/metrics')
  assert.match(await response.text(), /^metallb_/m)
})

test("speakers form a memberlist with a user's key and MEMBERLIST_ variables, which --memberlist-debug shows", async () => {
  const { details } = await speaker.program.waitForLog(({ event }) => event === 'memberlistConfig')
  const settings = { ...MEMBERLIST_SETTINGS, bind: '192.0.2.11:7946' }
  assert.partialDeepStrictEqual(details, { ...settings, encryption: 'AES-GCM' })
  await eventually(async () => {
    const output = await readMemberlistDebug()
    for (const [name, value] of Object.entries(settings)) assert.match(output, new RegExp(`${name} +${value}$`, 'm'))
    assert.match(output, /node-1 +192\.0\.2\.11:7946 +alive +\d+ +metallb-ts /)
    assert.match(output, /node-2 +192\.0\.2\.12:7946 +alive +\d+ +up +metallb-ts /)
  }, TIMEOUT_MS)
})

test('the Service of the high-availability example', async (t) => {
  await t.test('is announced by the node with its Pod, even if that is cordoned', async () => {
    await cluster.kubectlOrFail('cordon', 'node-1')
    await applyManifests(cluster.client, [buildEndpointSlice('portal', ['node-1'])])
    await cluster.kubectlOrFail('apply', '-f', MANIFESTS)
    await waitForAnnouncers('node-1')
    await cluster.waitForEvents('portal', ['Normal IPAllocated 1', 'Normal nodeAssigned 1'])
  })

  await t.test("appears in kubectl get, --memberlist-debug and the speaker's log", async () => {
    const table = await cluster.kubectlOrFail('-n', 'metallb-system', 'get', 'servicel2statuses')
    assert.match(table, /^NAME +ALLOCATED NODE +SERVICE NAME +SERVICE NAMESPACE\nl2-\w+ +node-1 +portal +default\n$/)
    assert.match(await readMemberlistDebug(), /192\.0\.2\.70 +default\/portal +node-1$/m)
    for (const word of ['leader', 'announce', 'announcing', 'arp']) {
      await speaker.program.waitForLog((line) => JSON.stringify(line).includes(word))
    }
  })

  await t.test('follows the node label that its L2Advertisement selects', async () => {
    const patch = JSON.stringify({ spec: { nodeSelectors: [{ matchLabels: { uplink: 'lan' } }] } })
    await cluster.kubectlOrFail('-n', 'metallb-system', 'patch', 'l2advertisement/lan', '--type=merge', '-p', patch)
    await waitForAnnouncers()
    await cluster.kubectlOrFail('label', 'nodes', '--all', 'uplink=lan')
    await waitForAnnouncers('node-1')
  })

  await t.test('follows its Pod while no controller runs', async () => {
    assert.equal(await controller.stop(), 0)
    await applyManifests(cluster.client, [buildEndpointSlice('portal', ['node-2'])])
    await waitForAnnouncers('node-2')
  })

  await t.test(
    'keeps its address when three controllers start and find a new Service and an invalid pool',
    async () => {
      await applyManifests(cluster.client, [buildService('pending'), buildPool('overlap', '192.0.2.72/30')])
      // The replicas share one network namespace, so only one of them can serve the webhooks.
      const args = ['--port=0', '--health-probe-port=0', '--webhook-mode=disabled']
      const replicas = [{ args }, { args }, {}].map((options) => cluster.start('controller', options))
      await Promise.any(replicas.map(async (replica) => await replica.waitForLog('leading', TIMEOUT_MS)))
      assert.equal(await cluster.waitForAddress('pending'), '192.0.2.64')
      assert.equal(await cluster.waitForAddress('portal'), '192.0.2.70')
      await cluster.waitForConfigState('Invalid', 'IPAddressPool overlap spec.addresses[0]')
      await eventually(async () => {
        const { stdout } = await cluster.run([LAUNCHER, 'status', '-o', 'json'])
        assert.match(stdout, mention('last valid pools'))
      }, TIMEOUT_MS)
      await cluster.kubectlOrFail('-n', 'metallb-system', 'delete', 'ipaddresspool', 'overlap')
      await cluster.waitForConfigState('Valid')
      await cluster.waitForAvailableAddresses({ lan: 14 })
    },
  )
})
