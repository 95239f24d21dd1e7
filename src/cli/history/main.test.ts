// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { buildHistory, buildHistoryConfigMap, buildIncident } from '../../../test/framework/fake/incidents.ts'
import { HISTORY_CONFIG_MAP, type IncidentHistory } from '../../findings/incident-history.ts'
import { CONFIG_MAPS, NODES, SERVICES } from '../../kube/api-resources.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const NOW_MS = createDiagnosedCluster().clock.wallMs()
const NAME = { namespace: 'metallb-system', name: HISTORY_CONFIG_MAP }
const ago = (ms: number) => new Date(NOW_MS - ms).toISOString()

const WEB = { name: 'default/web', effect: 'moved', to: 'node-2' } as const
const DEATH = buildIncident({
  startMs: NOW_MS - 8 * HOUR_MS,
  services: [
    { ...WEB, gapMilliseconds: 780 },
    { ...WEB, name: 'shop/cart', gapMilliseconds: 810 },
    { name: 'shop/solo', effect: 'unannounced', since: ago(8 * HOUR_MS), gapMilliseconds: 46_000 },
  ],
  podsStayedMilliseconds: 48_000,
  marksDeadNodePods: false,
})
const FAILBACK = buildIncident({
  startMs: NOW_MS - 7 * HOUR_MS,
  durationMs: 0,
  kind: 'planned',
  cause: 'failback',
  node: 'node-1',
  message: 'node-1 ranks higher',
  services: [{ ...WEB, to: 'node-1' }],
})
const UNREADY = buildIncident({
  startMs: NOW_MS - MINUTE_MS,
  durationMs: null,
  kind: 'workload',
  cause: 'noEndpoints',
  message: 'no Pod is ready',
  services: [{ name: 'default/web', effect: 'unannounced', since: ago(MINUTE_MS), isDown: true }],
})
const BLACKOUT = buildIncident({ startMs: NOW_MS - HOUR_MS, cause: 'allSpeakersDown', startEstimate: 'close' })

type Arrange = (context: FakeCommandContext) => unknown

function store(incidents: IncidentHistory['incidents'], fields: Partial<IncidentHistory> = {}): Arrange {
  const history = buildHistory(incidents, { since: ago(48 * HOUR_MS), ...fields })
  return ({ cluster }) => cluster.api.put(CONFIG_MAPS, buildHistoryConfigMap(history))
}
const NIGHT = store([DEATH, FAILBACK, UNREADY])
const storeData =
  (data: object): Arrange =>
  ({ cluster }) =>
    cluster.api.put(CONFIG_MAPS, { metadata: NAME, data })
const remove: Arrange = ({ cluster }) => cluster.api.delete(CONFIG_MAPS, NAME)
const forbid: Arrange = ({ cluster }) => cluster.api.fail(({ name }) => name === HISTORY_CONFIG_MAP, 'forbidden')
const lose = (...minutesAgo: number[]) =>
  store(minutesAgo.map((minutes) => buildIncident({ startMs: NOW_MS - minutes * MINUTE_MS })))

/** Runs a command. In `output`, runs of white space are one space, and each time is `TIME`. */
async function run(line: string, ...arrangements: readonly Arrange[]) {
  const context = createDiagnosedCluster()
  for (const arrange of arrangements) arrange(context)

  const status = await runCommandLine(context, line.split(' '))
  const { stdout, stderr } = context
  const output = (stdout + stderr).replaceAll(/\s+/g, ' ').replaceAll(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC/g, 'TIME')
  return { status, output, stdout, context }
}

test('history prints one row for each incident, the newest first', async () => {
  const { status, output } = await run('history', NIGHT)
  const expected = [
    'START KIND DURATION CAUSE IMPACT',
    'TIME workload ongoing for 1 min no Pod is ready default/web still unannounced, for 1 min so far',
    'TIME planned instant node-1 ranks higher default/web moved to node-1, gap not known',
    "TIME failure 1 min node-1 stopped responding shop/solo unannounced for 46.00 s; 2 Services moved, longest gap 810 ms (shop/cart); the node's Pods stayed in their Services for 48.00 s",
    '3 incidents since the recording began at TIME.',
    'controller.markDeadNodePods was off',
  ]
  assert.ok(output.startsWith(expected.join(' ')), output)
  assert.equal(status, 0)
})

const CASES: readonly (readonly [line: string, arrangements: readonly Arrange[], status: number, output: RegExp])[] = [
  ['history --since 2h', [NIGHT], 0, /so far 1 incident since TIME\. $/],
  ['history --since 1d12h', [NIGHT], 0, /3 incidents since TIME\./],
  ['history --since 0.25d', [NIGHT], 0, /1 incident since/],
  ['history --since 9999d', [store([buildIncident({ startMs: NOW_MS - 800 * HOUR_MS })])], 0, /^No incident/],
  ['history node/node-1 -o wide', [NIGHT], 0, /shop\/cart moved to node-2, gap 810 ms .* 2 incidents of node-1/],
  ['history svc/web', [NIGHT], 0, /gap 780 ms; the node.* announcement: at least 1 min \(1 gap not measured\)\./],
  ['history service shop/solo', [NIGHT], 0, /1 incident of shop\/solo .* announcement: 46\.00 s\./],
  ['history svc web', [store([FAILBACK])], 0, /announcement: not known \(1 gap not measured\)\./],
  [
    'history svc web',
    [store([{ ...BLACKOUT, services: [{ name: 'default/web', effect: 'unannounced' }] }])],
    0,
    /web unannounced for about 1 min, or until the Pods were back .* leaves out an estimated 1 min without any speaker/,
  ],
  ['history svc web', [], 0, /^No incident of default\/web since .* announcement: none recorded\. $/],
  [
    'history svc web',
    [store([{ ...DEATH, services: [], omittedServices: 3 }])],
    0,
    /announcement: not known\. 1 other incident may have affected this Service/,
  ],
  ['history svc/shop/solo -o jsonpath={.unannounced.milliseconds}', [NIGHT], 0, /^46000 ?$/],
  ['history -o jsonpath={.incidents[*].cause}', [NIGHT], 0, /^noEndpoints failback speakerDied ?$/],
  ['history', [store([])], 0, /^No incident since the recording began at TIME\. $/],
  ['history', [store([], { since: null })], 0, /not known when the recording began/],
  [
    'history',
    [store([], { dropped: { failure: 0, planned: 2, workload: 0, unread: 0, until: ago(HOUR_MS) } })],
    0,
    /incomplete until TIME: 2 planned incidents dropped for lack of space\./,
  ],
  ['history', [NIGHT, ({ cluster }) => cluster.stopLeader()], 1, /^Warning: no controller is the leader.* 3 incidents/],
  ['history', [storeData({ 'incidents.jsonl': '{"id' })], 1, /^Warning: 1 line of the stored history is damaged/],
  ['history', [storeData({ 'header.json': '{"version":2}' })], 2, /only a later release/],
  ['history', [remove], 2, /^error: cannot read the history: ConfigMap metallb-history does not exist/],
  ['history', [forbid], 2, /^error: cannot read the history: forbidden: missing permission to get configmaps/],
  ['history node node-1', [store([BLACKOUT])], 0, /about 1 min .* 1 incident of node-1/],
  ['history node node-9', [store([BLACKOUT])], 2, /^error: Node node-9 does not exist/],
  ['history node node-9', [NIGHT], 2, /^error: Node node-9 does not exist, and no incident names it/],
  ['history svc wbe', [NIGHT], 2, /^error: Service default\/wbe does not exist, and no incident names it/],
  [
    'history svc db',
    [({ cluster }) => cluster.api.put(SERVICES, buildLoadBalancer('default/db', '', { type: 'ClusterIP' }))],
    2,
    /default\/db is not of type LoadBalancer/,
  ],
  ['history web', [], 2, /unknown kind "web"; expected one of: service, node, as in service\/NAME/],
  ['history node', [], 2, /missing node name/],
  ...['24', '0', '0d', '-1h', '1w', '1.2.3d', '2026-01-31', 'yesterday', '24H', ''].map(
    (text) => [`history --since=${text}`, [], 2, /Expected a positive duration with a unit/] as const,
  ),

  ['explain svc/web', [store([DEATH, FAILBACK])], 0, /LAST OUTAGE at TIME, because node-1 stopped .*gap 780 ms/],
  ['explain svc/web', [NIGHT], 0, /LAST OUTAGE at TIME, because no Pod is ready .* \(speakerDied\)/],
  ['explain svc/web', [store([FAILBACK])], 0, /^(?!.*LAST OUTAGE)/],
  ['explain svc/web', [remove], 0, /LAST OUTAGE not known: ConfigMap metallb-history does not exist/],

  ['status', [NIGHT], 0, /^No problems found.* LAST FAILURE 8 h ago, at TIME: node-1 stopped responding \(lasted/],
  ['status', [store([FAILBACK, UNREADY])], 0, /^(?!.*(LAST FAILURE|Past incidents))/],
  ['status', [lose(25 * 60)], 0, /^(?!.*LAST FAILURE)/],
  ['status', [forbid], 0, /^No problems found.* NOT CHECKED.* Past incidents are not known: forbidden/],
  ['status', [storeData({ 'incidents.jsonl': 'x\ny' })], 0, /NOT CHECKED.* 2 lines of the stored history are damaged/],
  ['status', [lose(5, 30, 61)], 0, /^No problems found/],
  ['status', [lose(5, 30, 59)], 1, /node-1 has stopped responding 3 times in the past hour.*nodeFlapping/],
  [
    'status',
    [
      lose(5, 30, 59),
      ({ cluster }) =>
        cluster.api.patch(NODES, { name: 'node-1' }, { metadata: { annotations: { 'metallb.io/drain': 'repair' } } }),
    ],
    0,
    /^(?!.*nodeFlapping)/,
  ],
]
for (const [line, arrangements, expectedStatus, expected] of CASES) {
  test(`${line} exits with ${expectedStatus} and prints ${expected.source}`, async () => {
    const { status, output } = await run(line, ...arrangements)
    assert.match(output, expected)
    assert.equal(status, expectedStatus, output)
  })
}

for (const line of ['history', 'history -o wide', 'status', 'explain svc/web']) {
  test(`${line} prints a forged incident as harmless text`, async () => {
    const forged = 'OWNED\u001b[32m\nFORGED'
    const { stdout } = await run(line, store([{ ...DEATH, message: forged }]))
    assert.match(stdout, /OWNED/)
    assert.doesNotMatch(stdout, /[^\n\P{Cc}]|^\s*FORGED/mu)
  })
}

for (const line of ['get services', 'get pools', 'get nodes', 'peers']) {
  test(`${line} does not request the history`, async () => {
    const { status, context } = await run(line)
    assert.deepEqual([status, context.cluster.api.requests.filter(({ name }) => name === HISTORY_CONFIG_MAP)], [0, []])
  })
}
