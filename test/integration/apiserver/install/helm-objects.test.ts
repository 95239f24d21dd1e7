// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Helm value `objects` with real Helm, in the version that METALLB_HELM selects, against a real API server.
 * No Pod runs, so the webhooks never answer.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { CHART_DIRECTORY, runHelm } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { buildShellEnv, runKubectlSync, tryKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { buildMetallbObject, buildPool } from '../../../framework/apiserver/object-builders.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'

const NAMESPACE = 'metallb-system'
const KINDS = 'bfdprofiles,communities,bgppeers,ipaddresspools,bgpadvertisements,l2advertisements'
const IS_HELM_3 = process.env['METALLB_HELM'] === '3'
const FAIL_POLICY = '--set=crds.validationFailurePolicy=Fail'

const PEER_SPEC = { peerAddress: '192.0.2.1', peerASN: 64_501, myASN: 4_200_000_001, bfdProfile: 'fast' }
/** Each object comes before those that it refers to, both in this list and by its name. */
const OTHER_OBJECTS = [
  buildMetallbObject('L2Advertisement', 'a', { ipAddressPools: ['c'] }),
  buildMetallbObject('BGPAdvertisement', 'b', { ipAddressPools: ['c'], peers: ['d'], communities: ['edge'] }),
  buildMetallbObject('BGPPeer', 'd', PEER_SPEC, 'v1beta2'),
  buildMetallbObject('Community', 'e', { communities: [{ name: 'edge', value: '64500:1' }] }),
  buildMetallbObject('BFDProfile', 'fast', {}),
]
const buildObjects = (range: string) => [buildPool('c', range), ...OTHER_OBJECTS]
const [FIRST_RANGE, SECOND_RANGE] = ['198.51.100.0/28', '198.51.100.0/24']

let server: ApiServer
before(async () => {
  server = await startApiServer({ audit: false })
})
after(async () => await server.stop())

const kubectl = (command: string) => runKubectlSync(server, ['-n', NAMESPACE, ...command.split(' ')])
const helm = (args: readonly string[], input = '') =>
  runHelm(['--kubeconfig', server.kubeconfig, '-n', NAMESPACE, ...args], input)

/** Installs or upgrades the release with exactly these objects, and returns Helm's output. */
function deploy(objects: readonly Manifest[], ...flags: readonly string[]): string {
  const command = ['upgrade', '--install', 'metallb', CHART_DIRECTORY, '--create-namespace', '--values=-']
  return helm([...command, ...flags], JSON.stringify({ objects }))
}

const listUids = () => kubectl(`get ${KINDS} -o jsonpath={.items[*].metadata.uid}`).split(' ')
const getRange = () => kubectl('get ipaddresspool c -o jsonpath={.spec.addresses[0]}')
const findCommands = (text: string) => text.match(/^kubectl -n \S+ (?:delete|annotate) .*/gm) ?? []
const runCommand = (command: string) => execSync(command, { env: buildShellEnv(server), stdio: 'pipe' })

/** Deletes the webhooks, which the next upgrade restores, and waits until the policy Fail no longer applies. */
async function deleteWebhooks(): Promise<void> {
  runKubectlSync(server, ['delete', 'validatingwebhookconfigurations', '--all'])
  const pool = JSON.stringify(buildPool('other', '203.0.113.0/24'))
  await eventually(() => assert.equal(tryKubectlSync(server, ['create', '--dry-run=server', '-f-'], pool).stderr, ''))
}

function listHookKinds(): string[] {
  const hooks = parseAllDocuments(helm(['get', 'hooks', 'metallb'])).flatMap((hook): Manifest[] => hook.toJS() ?? [])
  return hooks.filter(({ apiVersion }) => apiVersion.startsWith('metallb.io/')).map(({ kind }) => kind)
}

test('Helm creates and changes the entries of objects, and never deletes one', async (t) => {
  let uids: readonly string[] = []

  await t.test('without the CRDs and with crds.enabled=false, the installation stores no release', () => {
    assert.throws(() => deploy(buildObjects(FIRST_RANGE), '--set=crds.enabled=false'), mention('no matches'))
    assert.equal(kubectl('get secrets -o name'), '')
  })

  await t.test('one installation creates the CRDs and the objects, even with the policy Fail', () => {
    const output = deploy(buildObjects(FIRST_RANGE), FAIL_POLICY)

    uids = listUids()
    assert.equal(uids.length, 6)
    assert.equal(listHookKinds().length, 6)
    assert.equal(kubectl('get bgppeer d -o jsonpath={.spec.myASN}'), '4200000001')
    assert.deepEqual(findCommands(output), [])
  })

  await t.test('each object was created after those that it refers to', () => {
    const order = kubectl(`get ${KINDS} --sort-by=.metadata.resourceVersion -o jsonpath={.items[*].metadata.name}`)

    assert.equal(order, 'fast e d c b a')
  })

  await t.test('the policy Fail still rejects other objects', async () => {
    await assert.rejects(server.client.create(buildPool('d', '203.0.113.0/24')), mention('failed calling webhook'))
  })

  await t.test('the first upgrade changes an object in place, or says how if it has no server-side apply', async () => {
    await deleteWebhooks()

    if (IS_HELM_3) {
      // A failed upgrade has not adopted anything.
      assert.throws(() => deploy(buildObjects(FIRST_RANGE), '--wait', '--timeout=1s'), mention('UPGRADE FAILED'))
      assert.throws(
        () => deploy(buildObjects(SECOND_RANGE)),
        mention('objects[0]', 'IPAddressPool c', '--reuse-values'),
      )
      helm(['upgrade', 'metallb', CHART_DIRECTORY, '--reuse-values', '--set=crds.validationFailurePolicy=Ignore'])
    }

    deploy(buildObjects(SECOND_RANGE))

    assert.equal(getRange(), SECOND_RANGE)
    assert.deepEqual(listUids(), uids)
    assert.deepEqual(listHookKinds(), [])
  })

  await t.test('forgotten values delete nothing, and the notes name each object', () => {
    const output = helm(['upgrade', 'metallb', CHART_DIRECTORY, '--reset-values'])

    const names = findCommands(output).map((command) => command.split(' ').at(-1))
    assert.deepEqual(names, ['a', 'b', 'c', 'd', 'e', 'fast'])
    assert.deepEqual(listUids(), uids)
  })

  await t.test('a rollback after forgotten values adopts the objects again', () => {
    helm(['rollback', 'metallb'])

    assert.deepEqual(listUids(), uids)
    assert.equal(getRange(), SECOND_RANGE)
    assert.match(helm(['get', 'manifest', 'metallb']), /^kind: BGPPeer$/m)
  })

  await t.test('a rollback to revision 1 deletes nothing, and does not restore the spec of a hook', () => {
    deploy(buildObjects(SECOND_RANGE))

    helm(['rollback', 'metallb', '1'])

    assert.deepEqual(listUids(), uids)
    assert.equal(getRange(), SECOND_RANGE)
  })

  await t.test('an uninstallation deletes nothing, and the next installation adopts the objects', () => {
    deploy(buildObjects(SECOND_RANGE))

    helm(['uninstall', 'metallb'])
    deploy(buildObjects(SECOND_RANGE), FAIL_POLICY)

    assert.deepEqual(listUids(), uids)
    assert.deepEqual(listHookKinds(), [])
  })

  await t.test('the notes name no object of a parent chart, and their command deletes a former entry', async () => {
    const owner = { 'meta.helm.sh/release-name': 'metallb', 'meta.helm.sh/release-namespace': NAMESPACE }
    const pool = buildPool('parent', '192.0.2.128/28')
    await deleteWebhooks()
    await server.client.create({ ...pool, metadata: { ...pool.metadata, annotations: owner } })

    const commands = findCommands(deploy(OTHER_OBJECTS))
    for (const command of commands) runCommand(command)

    assert.equal(commands.length, 1)
    assert.equal(kubectl('get ipaddresspools -o jsonpath={.items[*].metadata.name}'), 'parent')
  })

  await t.test('a pool that was adopted without server-side apply also survives when it leaves the list', async () => {
    const pool = buildPool('manual', '203.0.113.0/24')
    await server.client.create(pool)
    helm(['uninstall', 'metallb'])
    deploy([], ...(IS_HELM_3 ? [] : ['--server-side=false']))

    assert.throws(
      () => deploy([pool], '--take-ownership'),
      (error) => findCommands(String(error)).map(runCommand).length === 1,
    )
    deploy([pool], '--take-ownership')
    const output = deploy([])

    assert.match(output, /delete ipaddresspools\.metallb\.io manual$/m)
    assert.equal(kubectl('get ipaddresspool manual -o jsonpath={.metadata.name}'), 'manual')
  })
})
