// SPDX-License-Identifier: Apache-2.0
/** Tests that a speaker outside a Pod reads the run directory of a speaker of the other version. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { getNestedList } from '../../../src/lib/unstructured.ts'
import { BOOT_DELAY_MS } from '../../../src/speaker/standing/boot-delay.ts'
import { startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import { LAUNCHER, MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { CURRENT_COMMIT } from '../../framework/current-build.ts'
import { waitForArpReplyState } from '../../framework/netns/arp-client.ts'
import {
  buildUptimeCommand,
  createVethPairWithoutIpv6,
  EthernetTap,
  runIp,
} from '../../framework/netns/network-namespace.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getReleasedPath } from '../../framework/released-version.ts'

const NODE_IP = '192.0.2.11'
const SERVICE_IP = '192.0.2.100'
const METRICS_PORT = 7472
const RELEASED_LAUNCHER = getReleasedPath('dist/metallb')

createVethPairWithoutIpv6('eth0', 'client')
runIp('address', 'add', `${NODE_IP}/24`, 'dev', 'eth0')
const tap = new EthernetTap('client')
const server = await startApiServer({ hasSelfSignedCa: true })
const keyDirectory = createScratchDirectory('key')
writeFileSync(join(keyDirectory, 'secretkey'), 'a-secret-of-22-letters')

await applyCrds(server.client)
await createNode(server.client, 'node-1', { address: NODE_IP })
await applyManifests(server.client, [
  buildNamespace(),
  ...readInstallManifests('rbac'),
  buildPool('lan', `${SERVICE_IP}/32`),
  buildMetallbObject('L2Advertisement', 'lan', { interfaces: ['eth0'] }),
  buildService('web'),
  buildEndpointSlice('web', ['node-1']),
])
await server.client.patchStatus(buildService('web'), { loadBalancer: { ingress: [{ ip: SERVICE_IP }] } })

/** Starts the speaker of a node that has booted at `bootedMs`, and waits until it answers for the Service. */
async function startSpeaker(launcher: string, runDirectory: string, bootedMs: number): Promise<MetallbProcess> {
  const flags = [
    `--kubeconfig=${server.createKubeconfig('speaker')}`,
    `--run-dir=${runDirectory}`,
    `--ml-bindaddr=${NODE_IP}`,
    '--ml-labels=component=speaker',
    `--ml-secret-key-path=${keyDirectory}`,
    `--port=${METRICS_PORT}`,
  ]
  const speaker = new MetallbProcess(['speaker', ...flags], {
    launcher,
    env: { METALLB_NODE_NAME: 'node-1', METALLB_NAMESPACE: 'metallb-system' },
    wrapperCommand: buildUptimeCommand((performance.now() - bootedMs) / 1000),
  })

  await speaker.waitForLog('ready')
  await waitForArpReplyState(tap, SERVICE_IP, true)
  return speaker
}

const CASES = [
  { name: 'an upgrade', from: RELEASED_LAUNCHER, to: LAUNCHER },
  { name: 'a rollback', from: LAUNCHER, to: RELEASED_LAUNCHER },
]
for (const { name, from, to } of CASES) {
  test(`a speaker reads the checkpoint, the history and the end of the boot delay after ${name}`, async (t) => {
    const directory = createScratchDirectory('run')
    const readBootRecordTime = () => statSync(join(directory, 'boot-delay-ended')).mtimeMs
    const bootedMs = performance.now()

    const first = await startSpeaker(from, directory, bootedMs)
    t.after(() => first.kill())
    const recordedMs = await eventually(readBootRecordTime, 2 * BOOT_DELAY_MS)
    assert.equal(await first.stop(), 0)
    const history = readFileSync(join(directory, 'speaker-history.jsonl'), 'utf8').trim().split('\n')

    // Without the API server, the second speaker can know the Service only from the checkpoint.
    server.pause()
    t.after(() => server.resume())
    const second = await startSpeaker(to, directory, bootedMs)
    t.after(() => second.kill())

    const socket = join(directory, 'speaker.sock')
    const served: unknown = JSON.parse(
      await run(['curl', '-sS', '--unix-socket', socket, 'http://localhost/api/v1/history']),
    )
    assert.deepEqual(
      getNestedList(served, 'entries').slice(0, history.length),
      history.map((line): unknown => JSON.parse(line)),
    )
    assert.equal(readBootRecordTime(), recordedMs, 'the second speaker has begun another boot delay')

    const metrics = await run(['curl', '-sS', `http://${NODE_IP}:${METRICS_PORT}/metrics`])
    const buildInfo = /^metallb_build_info\{.*/m.exec(metrics)?.[0] ?? assert.fail(metrics)
    assert.equal(buildInfo.includes(`revision="${CURRENT_COMMIT}"`), to === LAUNCHER, buildInfo)
  })
}
