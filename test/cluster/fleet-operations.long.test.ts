// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the multi-cluster guide and its runbooks as an operator would, with two running clusters. The metrics are
 * recorded along the way and evaluated against the alert rules at the end. The tests run in order.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse } from 'yaml'
import { fieldAt } from '../../lab/cluster/field.ts'
import { metallb, pool } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { timeline, tryRules } from '../../lab/promtool.ts'
import { render } from '../../tools/chart.ts'
import { commandsOf } from '../rules/commands.ts'
import { documents } from './alerts-rules.ts'
import { type Cluster, FleetScene, INSTALLED, READER } from './fleet-scene.ts'
import { OF_FLEET, RUNBOOKS } from './runbooks-scene.ts'
import { grantedTo, usesOf, wrongRights } from './used-rights.ts'

const PATIENCE_MS = 60_000
const HOME = 'metallb-system'
const PLAIN = /^`(kubectl exec .*)`$/m
/** Longer than the `for` duration of any alert. */
const PHASE_MINUTES = 20
let scene: FleetScene

/** The metrics of cluster b in each phase, and the alerts that should fire in it. */
const phases: { series: ReadonlyMap<string, string>; alerts: readonly string[] }[] = []
const followed = new Set<string>()

before(async () => {
  scene = await FleetScene.open()
})
after(async () => await scene?.close())

/** Repeats a command until its output matches. Runs of white space in the output are collapsed to one space. */
async function prints(command: string, expected: RegExp): Promise<void> {
  const end = performance.now() + PATIENCE_MS
  for (;;) {
    const { out, err } = await scene.run(command)
    if (expected.test(out.replaceAll(/\s+/g, ' '))) return
    assert.ok(performance.now() < end, `${command} does not print ${expected}:\n${out}${err}`)
    await sleep(500)
  }
}

/**
 * Checks that a runbook's commands print the cause, with and without the kubectl plugin, and records that its alert
 * should fire.
 */
async function leadsTo(page: string, cause: RegExp, alert: string = page): Promise<void> {
  const text = readFileSync(join(RUNBOOKS, `${page}.md`), 'utf8')
  followed.add(`${page}.md`)
  for (const command of [...commandsOf(text), ...(PLAIN.exec(text)?.slice(1) ?? [])]) await prints(command, cause)
  phases.push({ series: await scene.b.scrape(), alerts: [alert] })
}

async function isFine(): Promise<void> {
  await prints('kubectl --context b get globalservices', /shop 203\.0\.113\.10 a a serves; b stands by/)
  await prints('kubectl metallb fleet status', /SERVICES 1 fine .* 2 of 2 can be read/)
  phases.push({ series: await scene.b.scrape(), alerts: [] })
}

/** Returns explicit --server flags. The API servers are on loopback, which `join` otherwise rejects as a mistake. */
function servers(): string {
  return [scene.a, scene.b].map(({ name, server }) => `--server ${name}=${server.url}`).join(' ')
}

test('the chart renders the combined values of the multi-cluster and DNS guides in one Helm command', () => {
  const guides = ['several-clusters', 'one-name'].map((name) =>
    readFileSync(join(RUNBOOKS, `../guides/${name}.md`), 'utf8'),
  )
  const blocks = [...guides.join('').matchAll(/^# (?:in )?fleet\.yaml\n([^`]*)/gm)].map(([, block = '']) => block)
  const parts = blocks.filter((block) => !block.includes('sha256:...')).map((block) => parse(block).fleet)
  const values = JSON.stringify({ fleet: Object.assign({}, ...parts) })
  const installed = render(values, '--set', 'fleet.cluster=c,fleet.dns.nameServers.c=203.0.113.53')
  for (const part of ['METALLB_WITNESS', '--dns-zones=', '--external-dns', 'fleet.metallb.io/switch-order: never']) {
    assert.ok(installed.includes(part), part)
  }
  assert.doesNotMatch(guides[1] ?? '', /helm upgrade/)
})

test('the commands of the multi-cluster guide join two clusters that serve one address', async () => {
  for (const command of scene.typed('set env')) {
    await scene.run(command)
    await scene.run(command.replace('--context a', '--context b').replace('=a', '=b'))
  }
  const [joining = ''] = scene.typed('fleet join b')
  assert.match((await scene.run(joining)).err, /only this machine reaches\. .* --server a=https:/)
  const astray = await scene.run(`${joining} ${servers()} --server a=https://127.0.0.1:1 --timeout 3`)
  assert.match(astray.out, /but cluster b does not read a: cluster a cannot be reached: .*127\.0\.0\.1:1\b/, astray.err)
  assert.equal(astray.status, 1)
  assert.match((await scene.run(`${joining} ${servers()}`)).err, /cluster b reads a cluster a already, but not at /)
  const { status, out, err } = await scene.run(`${joining} ${servers()} --force`)
  assert.match(out, /b has joined\. These clusters read each other: a b\n$/, err)
  assert.equal(status, 0)
  for (const command of scene.typed('apply -f global.yaml')) assert.equal((await scene.run(command)).err, '')
  const quick = `patch globalservices shop --type merge -p '{"spec": {"healthCheck": {"interval": "1s"}}}'`
  for (const name of ['a', 'b']) await scene.run(`kubectl --context ${name} ${quick}`)
  await isFine()
})

test('fleet drain moves the traffic to the other cluster, and undrain moves it back', async () => {
  const [drain = '', undrain = ''] = scene.typed('drain a')
  const { err } = await scene.run(drain.replace('drain a', 'drain b'))
  assert.equal(err, 'kubectl metallb: kubectl talks to cluster a, and not to b. Name the context of b with --context\n')
  const { status, out } = await scene.run(drain)
  assert.deepEqual([out, status], ['moved  default/shop: b serves; a is drained\n', 0])
  assert.equal((await scene.run(undrain)).out, 'a may serve again\n')
})

const SWITCH = 'kubectl metallb fleet switch'
const SHOP = { path: '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices', name: 'shop' }
const NOTES = `get globalservice shop -o 'jsonpath={.metadata.annotations.fleet\\.metallb\\.io/switched-to}'`
const failback = (value: string) => `patch globalservices shop --type merge -p '{"spec": {"failback": ${value}}}'`
const isMarked = (object: unknown) => fieldAt(object, 'metadata', 'annotations', 'fleet.metallb.io/switched-to') === 'b'

async function inBoth(command: string): Promise<readonly string[]> {
  return await Promise.all(
    ['a', 'b'].map(async (name) => (await scene.run(`kubectl --context ${name} ${command}`)).out),
  )
}

test('fleet switch previews, moves and reverts as the guide shows, and survives a GitOps apply and a drain', async () => {
  await isFine()
  const [to = '', back = ''] = scene.typed('fleet switch')
  const unasked = await scene.run(to)
  assert.deepEqual([unasked.status, await inBoth(NOTES)], [2, ['', '']])
  const generations = await inBoth(`get globalservice shop -o 'jsonpath={.metadata.generation}'`)
  assert.deepEqual(await scene.run(`${to} --yes`), { status: 0, out: scene.printedBy(to), err: '' })
  assert.deepEqual(await inBoth(`get globalservice shop -o 'jsonpath={.metadata.generation}'`), generations)
  const [managers = ''] = await inBoth(`get globalservice shop -o 'jsonpath={.metadata.managedFields[*].manager}'`)
  assert.doesNotMatch(managers, /kubectl-annotate/, 'Flux would remove the annotation')
  await inBoth('apply -f global.yaml')
  await inBoth('apply --server-side --force-conflicts --field-manager=git -f global.yaml')
  assert.equal((await scene.run('kubectl metallb fleet drain a --context a')).status, 0)
  assert.match((await scene.run('kubectl metallb fleet undrain a --context a')).out, /except what was switched/)
  assert.equal((await scene.run(to)).out, 'stays  default/shop: b serves already\nThere is nothing to move\n')
  assert.deepEqual(await scene.run(`${back} --yes`), { status: 0, out: scene.printedBy(back), err: '' })
  assert.deepEqual(await inBoth(NOTES), ['', ''])
})

test('fleet switch --back moves the traffic back with failback: manual', async () => {
  await inBoth(failback('"manual"'))
  await isFine()
  assert.match((await scene.run(`${SWITCH} --to b default/shop --yes`)).out, /^moved {2}default\/shop: b serves/m)
  assert.match((await scene.run(`${SWITCH} --back --yes`)).out, /^moved {2}default\/shop: a serves; b stands by/m)
  await inBoth(failback('null'))
})

test('fleet switch restores the GlobalService after a timeout or Ctrl-C', async () => {
  await isFine()
  const pid = scene.a.program?.pid
  assert.ok(pid)
  process.kill(pid, 'SIGSTOP') // Stop the fleet controller of a, so that it does not act on the annotation.
  const interrupted = await scene.run(`exec ${SWITCH} --to b --yes`, async ({ pid: group }) => {
    await observed(scene.a.server.client, SHOP, isMarked, 'the switch has begun')
    assert.ok(group)
    process.kill(-group, 'SIGINT')
  })
  const afterwards = await inBoth(NOTES)
  const late = await scene.run(`${SWITCH} --to b --yes --timeout 1`)
  process.kill(pid, 'SIGCONT')
  assert.match(interrupted.out, /^undone default\/shop: its annotations are as before\nStopped\./m)
  assert.deepEqual([interrupted.status, afterwards], [130, ['', '']])
  assert.match(late.out, /^cannot default\/shop: after 1 s, cluster a says: a serves.*\nundone default\/shop/m)
  assert.deepEqual([late.status, await inBoth(NOTES)], [1, ['', '']])
})

test('the MetalLBGlobalServiceNotServed runbook finds a cluster whose Pods do not respond', async () => {
  await isFine()
  await scene.a.answer(false)
  const cause = /default\/shop .*: b serves; a fails the health check.* a does not serve .* down for \d+ s: /
  await leadsTo('MetalLBGlobalServiceNotServed', cause, 'MetalLBGlobalServiceMemberDown')
  await scene.a.answer(true)
  await isFine()
})

test('the runbook, fleet drain and fleet switch each report clusters without endpoints', async () => {
  for (const cluster of [scene.a, scene.b]) await cluster.setEndpoints(false)
  await leadsTo('MetalLBGlobalServiceNotServed', /1 served by nobody .* a has no endpoints.* b has no endpoints/)
  await scene.a.setEndpoints(true)
  await prints('kubectl --context a get globalservices', /a serves; b has no endpoints/)
  const { status, out } = await scene.run('kubectl metallb fleet drain a --context a')
  assert.deepEqual([out, status], ['stays  default/shop: a serves; b has no endpoints\n', 1])
  await scene.run('kubectl metallb fleet undrain a --context a')
  const refused = await scene.run(`${SWITCH} --to b --yes`)
  assert.match(refused.out, /^cannot default\/shop: b has no endpoints\nNothing was changed/)
  assert.deepEqual([refused.status, await inBoth(NOTES)], [1, ['', '']])
  await scene.b.setEndpoints(true)
  await isFine()
})

test('the MetalLBFleetPoolsOverlap runbook finds pools that overlap between clusters', async () => {
  const office = pool('office', '10.9.0.0/24')
  for (const { server } of [scene.a, scene.b]) await server.client.apply(office)
  await leadsTo('MetalLBFleetPoolsOverlap', /"10\.9\.0\.0\/24" overlaps .* of pool office in cluster a/)
  for (const { server } of [scene.a, scene.b]) await server.client.delete(office)
  await prints(`kubectl -n ${HOME} get configurationstates fleet -o 'jsonpath={.status.result}'`, /^Valid$/)
  await isFine()
})

test('the MetalLBFleetClusterDown runbook finds a lost cluster', async () => {
  await scene.a.answer(false)
  await scene.a.server.kill()
  await leadsTo(
    'MetalLBFleetClusterDown',
    /1 of 2 cannot be read a cannot be read for \d+ s cluster a cannot be reached/,
  )
  await scene.a.server.start()
  await scene.a.answer(true)
  await isFine()
})

test('each fleet failure fires its alert, and every fleet runbook was followed', async () => {
  const values = 'prometheus: {prometheusRule: {enabled: true}}\nfleet: {enabled: true, cluster: b}'
  const rule = documents(render(values, '--show-only', 'templates/alerts.yaml')).find(
    ({ kind }) => kind === 'PrometheusRule',
  )
  const names = new Set(phases.flatMap(({ series }) => [...series.keys()]))
  const valuesOf = (series: string) => {
    return timeline(phases.flatMap((phase) => Array.from({ length: PHASE_MINUTES }, () => phase.series.get(series))))
  }
  // Add the series of a running controller and speaker.
  const others = ['metallb_services_unannounced{reason="noEndpoints"}', 'metallb_build_info{program="speaker"}']
  await tryRules({
    rules: { groups: fieldAt(rule, 'spec', 'groups') },
    series: [
      ...[...names].map((series) => ({ series, values: valuesOf(series) })),
      ...others.map((series) => ({ series, values: `1x${phases.length * PHASE_MINUTES}` })),
    ],
    moments: phases.map(({ alerts }, at) => ({ at: (at + 1) * PHASE_MINUTES - 1, alerts })),
  })
  assert.deepEqual(followed, OF_FLEET)
})

function wrongIn({ server }: Cluster, name: string): readonly string[] {
  const account = { name, namespace: HOME }
  return wrongRights(
    account,
    grantedTo(account, INSTALLED),
    usesOf(`system:serviceaccount:${HOME}:${name}`, server.auditEvents()),
  )
}

test('the fleet controller and the remote reader account have exactly the RBAC permissions that they use', async () => {
  const { b } = scene
  const standby = await b.start('fleet-standby', b.metricsPort + 10)
  await standby.said('another fleet controller leads')
  await standby.stop()
  // Deleting an object makes the fleet controller read its CRD.
  const advertisement = metallb('BGPAdvertisement', 'short-lived', {})
  await b.server.client.apply(advertisement)
  await b.server.client.delete(advertisement)
  const looks = () => wrongIn(b, 'fleet').length === 0
  const [leaving = ''] = scene.typed('fleet leave')
  assert.match((await scene.run(leaving)).err, /would serve these GlobalServices alone, .*: default\/shop\n$/)
  await scene.run('kubectl --context b delete globalservices shop')
  for (const end = performance.now() + 10_000; !looks() && performance.now() < end; ) await sleep(500)
  assert.deepEqual([...wrongIn(b, 'fleet'), ...wrongIn(b, READER)], [])
})

test('fleet leave removes the credentials of each cluster from the other', async () => {
  const [leaving = ''] = scene.typed('fleet leave')
  assert.equal((await scene.run(leaving)).status, 0)
  const reader = 'secret/metallb-fleet-reader\n'
  assert.deepEqual(await inBoth(`-n ${HOME} get secrets -o name`), [reader, reader])
})
