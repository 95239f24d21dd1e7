// SPDX-License-Identifier: Apache-2.0
/**
 * Provokes the failure behind each alert in one cluster, and checks that the commands in docs/runbooks/ reveal its
 * cause.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { createSelfSignedCertificate } from '../../../../src/lib/x509.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { buildHistory, buildHistoryConfigMap, buildIncident } from '../../../framework/fake/incidents.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { waitForBgpSessions } from '../routers/routers-assertions.ts'
import { RoutersFixture } from '../routers/routers-fixture.ts'
import { restartSpeakerPod, startSpeakerPod } from '../routers/routers-speaker-pods.ts'
import { FLEET_RUNBOOKS, RUNBOOKS_DIRECTORY, type RunbookOptions, runRunbookCommands } from './runbooks-fixture.ts'

const NAMESPACE = 'metallb-system'
const CONTROLLER = 'controller-a'
const DAY_MS = 86_400_000
const TIMEOUT_MS = 60_000
const ADDRESSES = {
  'node-1': '10.0.0.11/24',
  'node-2': '10.0.0.12/24',
  'node-3': '10.0.0.13/24',
  'router-1': '10.0.0.1/24',
  'router-2': '10.0.0.2/24',
  client: '10.0.0.200/24',
} as const
const NODES = ['node-1', 'node-2'] as const
/** The first of the two addresses of the pool `small`. */
const CONFLICTING_ADDRESS = '10.0.0.100'
const BLOCK_GOSSIP_RULESET =
  'table ip wall { chain in { type filter hook input priority 0; tcp dport 7946 drop; udp dport 7946 drop; }; }'

const fixture = await RoutersFixture.start()
const { cluster } = fixture
const followedRunbooks = new Set<string>()
let controller: MetallbProcess

after(async () => await fixture.close())

/** Replaces the running controller with a new one. */
async function restartController(args: readonly string[] = []): Promise<void> {
  await (controller ?? fixture.controller).stop()
  const env = { METALLB_POD_NAME: CONTROLLER }
  controller = cluster.start('controller', {
    args: ['--port=0', '--health-probe-port=0', ...args],
    env,
  })
}

async function restartSpeakers({
  sendsProbes,
  flags = [],
}: Readonly<{ sendsProbes: boolean; flags?: readonly string[] }>): Promise<void> {
  for (const node of NODES) {
    await fixture.speaker(node).stop()
    await restartSpeakerPod(fixture, node, { flags, env: { METALLB_DATA_PATH_PROBES: String(sendsProbes) } })
  }
}

/** Writes a webhook certificate that expires in five days, and returns its directory. */
async function writeExpiringCertificate(): Promise<string> {
  const directory = createScratchDirectory('certificate')
  const validity = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 5 * DAY_MS }
  const dnsNames = [`metallb-webhook-service.${NAMESPACE}.svc`]
  const { cert, key } = await createSelfSignedCertificate({ commonName: 'cert', dnsNames }, validity)
  writeFileSync(join(directory, 'tls.key'), key)
  writeFileSync(join(directory, 'tls.crt'), cert)
  return directory
}

function buildPeer(name: string, router: 'router-1' | 'router-2'): Manifest {
  const spec = { myASN: 64_500, peerASN: 64_501, peerAddress: fixture.getAddress(router), bfdProfile: 'fast' }
  return buildMetallbObject('BGPPeer', name, spec, 'v1beta2')
}

async function createService(name: string, poolName: string): Promise<void> {
  await applyManifests(cluster.client, [
    buildService(name, {}, { annotations: { 'metallb.io/address-pool': poolName } }),
    buildEndpointSlice(name, NODES),
  ])
}

/** Repeats the commands of a runbook until their output matches each pattern. Runs of white space become one space. */
async function assertRunbookFindsCause(
  page: string,
  cause: RegExp | readonly RegExp[],
  options: Omit<RunbookOptions, 'page'> = {},
): Promise<void> {
  followedRunbooks.add(`${page}.md`)
  await eventually(
    async () => {
      const output = await runRunbookCommands(cluster, controller, { page, ...options })
      for (const pattern of [cause].flat()) assert.match(output.replaceAll(/\s+/g, ' '), pattern)
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: 1000 },
  )
}

async function configureCluster(): Promise<void> {
  await fixture.assignAddresses(ADDRESSES)
  await restartController(['--disable-cert-rotation', '--cert-dir', await writeExpiringCertificate()])
  await createPod(cluster.server, { component: 'controller', name: CONTROLLER, node: 'node-1', address: '10.1.0.1' })
  const key = `--from-literal=secretkey=${'a'.repeat(32)}`
  await cluster.kubectl('-n', NAMESPACE, 'create', 'secret', 'generic', 'memberlist', key)
  await applyManifests(cluster.client, [
    buildMetallbObject('BFDProfile', 'fast', {}),
    buildPeer('tor-1', 'router-1'),
    buildPeer('tor-2', 'router-2'),
    buildPool('small', `${CONFLICTING_ADDRESS}-10.0.0.101`),
    buildPool('forgotten', '203.0.113.0/28'),
    buildMetallbObject('L2Advertisement', 'small', { ipAddressPools: ['small'] }),
  ])
  await fixture.startRouter('router-2', { asn: 64_501, remoteAs: 64_500 })
  await Promise.all(NODES.map(async (node) => await startSpeakerPod(fixture, node)))
  for (const name of ['first', 'second', 'third']) await createService(name, 'small')
  await createService('dark', 'forgotten')
}

test('the runbooks reveal the cause of each failure as failures accumulate in one cluster', async (t) => {
  await configureCluster()
  await testServiceRunbooks(t)
  await testNetworkRunbooks(t)
  await testControllerRunbooks(t)
  await t.test('every runbook is covered by a test', () => {
    // These need no cluster, and src/features/control-plane/cli/status.linux.test.ts runs their commands.
    const vipRunbooks = ['NoOwner', 'NoReadyBackend', 'NodeProblem'].map((name) => `MetalLBControlPlane${name}.md`)
    assert.deepEqual(
      [...followedRunbooks, ...FLEET_RUNBOOKS, ...vipRunbooks].toSorted(),
      readdirSync(RUNBOOKS_DIRECTORY).toSorted(),
    )
  })
})

async function testServiceRunbooks(t: TestContext): Promise<void> {
  await t.test(
    'the runbooks find the causes of an exhausted pool, a pending Service and an unannounced Service',
    async () => {
      await assertRunbookFindsCause('MetalLBAddressPoolExhausted', /small: 2 of 2 .* default\/first: 10\.0\.0\.10/, {
        placeholders: { POOL: 'small' },
      })

      const third = { placeholders: { 'NAMESPACE/SERVICE': 'default/third' } }
      await assertRunbookFindsCause(
        'MetalLBAllocationFailure',
        mention('Service default/third Pending', 'small is full', 'SUGGESTED FIX kubectl'),
        third,
      )

      const unannounced = { placeholders: { 'NAMESPACE/SERVICE': 'default/dark' } }
      await assertRunbookFindsCause(
        'MetalLBServiceNotAnnounced',
        mention(
          '1 NotAnnounced',
          'default/dark',
          'NotAnnounced',
          'see unadvertisedPool',
          'Service default/dark has',
          'add an L2Advertisement',
          'SUGGESTED FIX kubectl',
        ),
        unannounced,
      )
    },
  )

  await t.test('the gateway runbook finds the gateway that does not answer', async () => {
    const pool = buildMetallbObject('IPAddressPool', 'dmz', {
      addresses: ['10.0.0.110/32'],
      autoAssign: false,
      gateways: ['10.0.0.254'],
    })
    await applyManifests(cluster.client, [
      pool,
      buildMetallbObject('L2Advertisement', 'dmz', { ipAddressPools: ['dmz'] }),
    ])
    await restartSpeakers({ sendsProbes: false, flags: ['--return-path'] })
    await assertRunbookFindsCause(
      'MetalLBGatewayUnreachable',
      mention('gateway 10.0.0.254', 'pool dmz', 'ARP on eth0', 'gatewayUnreachable'),
    )
    await cluster.kubectl('-n', NAMESPACE, 'delete', 'l2advertisement/dmz', 'ipaddresspool/dmz')
  })

  await t.test('the data path runbook finds the node that does not forward connections', async () => {
    // These nodes have no kube-proxy, so every probe fails.
    await restartSpeakers({ sendsProbes: true })
    await assertRunbookFindsCause('MetalLBDataPathFailed', mention('dataPathFailed', 'kube-proxy', 'its replacement'))
    await restartSpeakers({ sendsProbes: false })
  })
}

async function testNetworkRunbooks(t: TestContext): Promise<void> {
  await t.test(
    'the runbooks find the causes of a down BGP session, a down BFD session and a flapping session',
    async () => {
      await assertRunbookFindsCause('MetalLBBGPSessionDown', [
        mention('2 Nodes node-1', 'node-2'),
        mention('BGP SESSIONS', 'BGPPeer tor-1'),
        mention('BGP SESSIONS', '10.0.0.1', 'connection refused'),
      ])
      await assertRunbookFindsCause('MetalLBBFDSessionDown', /node-1 10\.0\.0\.2 Established down/)

      await waitForBgpSessions(fixture, { 'router-2': NODES })
      await fixture.stopRouter('router-2')
      // The speakers report this ten seconds later, which a later step waits for.
      await fixture.host('node-2').run(['nft', BLOCK_GOSSIP_RULESET])
      await assertRunbookFindsCause(
        'MetalLBBGPSessionFlapping',
        mention('node-1 has lost', 'peer tor-2', 'peer has closed'),
      )
    },
  )

  await t.test("the address conflict runbook finds the external host that uses a Service's address", async () => {
    const client = fixture.host('client')
    await client.run(['ip', 'address', 'add', `${CONFLICTING_ADDRESS}/32`, 'dev', 'eth0'])
    client.spawn(['arping', '-U', '-c', '10', '-I', 'eth0', '-S', CONFLICTING_ADDRESS, CONFLICTING_ADDRESS], 'pipe')
    await assertRunbookFindsCause('MetalLBAddressConflict', [
      mention('addressConflict', `default/first ${CONFLICTING_ADDRESS} Conflict`),
      mention('host 02:00', 'interface eth0'),
    ])
  })

  await t.test('the runbooks find a firewall that blocks the memberlist port, and then a dead node', async () => {
    await assertRunbookFindsCause(
      'MetalLBSpeakerNotInMemberlist',
      /✗ memberlist between speakers[^✗!]* open port 7946\b/i,
    )
    await fixture.speaker('node-2').kill()
    const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-2' } }
    await cluster.client.patchStatus(node, { conditions: [{ type: 'Ready', status: 'Unknown' }] })
    await assertRunbookFindsCause('MetalLBSpeakerDown', mention('contact with node-2'), {
      placeholders: { POD: 'speaker-node-2' },
    })
  })
}

async function testControllerRunbooks(t: TestContext): Promise<void> {
  await t.test(
    'the runbooks find an expiring webhook certificate and an invalid object that the API server accepted',
    async () => {
      await assertRunbookFindsCause(
        'MetalLBCertificateExpiring',
        mention('webhook certificate expires', 'renew', '--cert-dir'),
      )
      await applyManifests(cluster.client, [
        buildMetallbObject('BGPAdvertisement', 'tagged', { communities: ['nowhere'] }),
      ])
      await assertRunbookFindsCause(
        'MetalLBStaleConfig',
        mention('not applied', 'BGPAdvertisement tagged spec.communities[0]', 'nowhere', '"kind":"IPAddressPool"'),
      )
    },
  )

  await t.test(
    'the runbooks find a configuration that was never valid and a controller without RBAC permissions',
    async () => {
      await cluster.kubectl('-n', NAMESPACE, 'delete', 'configmap', 'metallb-last-valid')
      await applyManifests(cluster.client, [buildPool('wrong', `${CONFLICTING_ADDRESS}/32`)])
      await restartController()
      await assertRunbookFindsCause(
        'MetalLBConfigNotLoaded',
        mention('no pools are', 'IPAddressPool wrong spec.addresses[0]', 'overlaps'),
      )
      await cluster.kubectl('-n', NAMESPACE, 'delete', 'rolebinding', 'controller')
      await restartController()
      await assertRunbookFindsCause(
        'MetalLBControllerDown',
        mention(CONTROLLER, 'Running', 'Lease could not', 'is forbidden'),
      )
    },
  )

  // No controller can write any longer, so this history stays.
  await t.test('the runbook of a flapping node lists its losses and its speaker', async () => {
    const losses = [1, 2, 3].map((minutes) => buildIncident({ startMs: Date.now() - minutes * 120_000 }))
    await cluster.client.apply({ apiVersion: 'v1', kind: 'ConfigMap', ...buildHistoryConfigMap(buildHistory(losses)) })
    await assertRunbookFindsCause(
      'MetalLBNodeFlapping',
      mention('node-1 stopped responding', '3 incidents of node-1', 'RESTARTS', 'speaker-node-1'),
      { placeholders: { NODE: 'node-1' } },
    )
  })
}
