// SPDX-License-Identifier: Apache-2.0
/** Tests that `status` and `doctor` report lost redundancy, but no rollout, drain or scaling that goes as planned. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { buildCordonedDuringDrainCondition, UNDRAINED_CONDITION } from '../../findings/drain-report.ts'
import { createFinding } from '../../findings/finding.ts'
import { ADDRESS_ASSIGNED_CONDITION } from '../../ipam/service-status.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  LEASES,
  NODES,
  PODS,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { REVERT_ANNOTATION } from '../cluster/revert-state.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const LONG_AGO_SECONDS = 3600
const WEB = { namespace: 'default', name: 'web' }

type PodOptions = Readonly<{
  age?: number
  /** The status of the main container, and of the sidecar `nftables-agent`. */
  main?: object
  sidecar?: object
  isReady?: boolean
  metadata?: object
  status?: object
}>

/** A healthy cluster with two nodes and two controllers. Its methods change node-2 unless they say otherwise. */
class Fixture {
  readonly context: FakeCommandContext = createDiagnosedCluster()
  readonly api = this.context.cluster.api

  constructor() {
    this.context.clock.stepWallClock(2 * LONG_AGO_SECONDS * 1000)
    publishReport(this.context)
    this.api.put(NODES, buildNodeObject('node-2'))
    for (const node of ['node-1', 'node-2']) this.report(node, { result: 'Valid' })
    for (const name of ['speaker-1', 'speaker-2', 'controller-1', 'controller-2']) this.putPod(name)
    this.putSession({})
    this.putWorkload('speaker', LONG_AGO_SECONDS)
    this.putWorkload('controller', LONG_AGO_SECONDS)
  }

  ago(seconds: number): string {
    return new Date(this.context.clock.wallMs() - 1000 * seconds).toISOString()
  }

  /** The name is the component and the number of the node. */
  putPod(name: string, { age = LONG_AGO_SECONDS, main, sidecar, isReady, metadata, status }: PodOptions = {}): void {
    const [component, number] = name.split('-')
    const running = { state: { running: { startedAt: this.ago(age) } } }
    const labels = { app: 'metallb', component, 'app.kubernetes.io/component': component }
    const containers = [component, 'nftables-agent'].map((one) => ({ name: one, image: `example.com/${one}:2` }))
    const isRunning = !main && !sidecar
    this.api.put(PODS, {
      metadata: { namespace: NAMESPACE, name, labels, creationTimestamp: this.ago(age), ...metadata },
      spec: { nodeName: `node-${number}`, containers },
      status: {
        phase: isRunning ? 'Running' : 'Pending',
        conditions: [{ type: 'Ready', status: (isReady ?? isRunning) ? 'True' : 'False' }],
        containerStatuses: [
          { name: component, ...(main ?? running) },
          { name: 'nftables-agent', ...(sidecar ?? running) },
        ],
        ...status,
      },
    })
  }

  deletePod(name: string): void {
    this.api.delete(PODS, { namespace: NAMESPACE, name })
  }

  putWorkload(component: string, age: number): void {
    this.api.put(component === 'speaker' ? DAEMON_SETS : DEPLOYMENTS, {
      metadata: { namespace: NAMESPACE, name: component, managedFields: [{ time: this.ago(age) }] },
      spec: {
        template: { metadata: { labels: { app: 'metallb', component } } },
        ...(component !== 'speaker' && { replicas: 2 }),
      },
      status: { observedGeneration: 1, desiredNumberScheduled: 2 },
    })
  }

  putSession(status: object, age = 0): void {
    this.api.put(BGP_SESSION_STATES, {
      metadata: { namespace: NAMESPACE, name: 'node-2-tor', managedFields: [{ time: this.ago(age) }] },
      status: { node: 'node-2', bgpPeer: 'tor', peer: '10.0.0.254', bgpStatus: 'Established', ...status },
    })
  }

  report(node: string, status: object): void {
    this.api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: `speaker-${node}` }, status })
  }

  reportUnreachable(node = 'node-1', peer = 'node-2'): void {
    const [code, message] = ['speakerUnreachable', 'open port 7946']
    const conditions = [{ type: `metallb.io/${code}`, status: 'True', message }]
    this.report(node, { conditions, findings: [{ code, message, cause: 'NoResponse', peerNodes: [peer] }] })
  }

  reportInvalid(age: number): void {
    const conditions = [{ type: 'configReconcilerValid', status: 'False', lastTransitionTime: this.ago(age) }]
    this.report('node-2', { result: 'Invalid', errorSummary: 'the memberlist key is empty', conditions })
  }

  drain(): void {
    this.api.patch(NODES, { name: 'node-2' }, { metadata: { annotations: { 'metallb.io/drain': 'kernel' } } })
    this.putSession({ bgpStatus: 'Idle' })
  }

  uncordon(age: number): void {
    const condition = { ...buildCordonedDuringDrainCondition(false), lastTransitionTime: this.ago(age) }
    this.report('node-2', { conditions: [condition] })
  }

  loseNode(): void {
    this.api.patch(NODES, { name: 'node-2' }, { status: { conditions: [{ type: 'Ready', status: 'Unknown' }] } })
    for (const name of ['speaker-2', 'controller-2']) this.putPod(name, { isReady: false })
  }

  putLease(spec: object): void {
    this.context.cluster.stopLeader()
    this.api.patch(LEASES, { namespace: NAMESPACE, name: 'metallb-controller' }, { spec })
  }
}

function putKilledSpeaker(
  fixture: Fixture,
  { killedAge, sandboxAge }: Readonly<{ killedAge: number; sandboxAge: number }>,
): void {
  const terminated = { exitCode: 137, reason: 'Error', finishedAt: fixture.ago(killedAge) }
  const sandbox = { type: 'PodReadyToStartContainers', status: 'False', lastTransitionTime: fixture.ago(sandboxAge) }
  const conditions = [{ type: 'Ready', status: 'False' }, sandbox]
  fixture.putPod('speaker-2', { main: { state: { terminated } }, status: { conditions } })
}

const waitFor = (reason: string) => ({ state: { waiting: { reason } } })
const CREATING = waitFor('ContainerCreating')
const TRANSITION = 'note transitionInProgress'

/** `expected` has the distinct severities and codes. The exit status must be 0 exactly if all of them are notes. */
const CASES: readonly Readonly<{
  name: string
  arrange(fixture: Fixture): void
  expected: readonly string[]
  message?: RegExp
}>[] = [
  { name: 'a healthy cluster', arrange() {}, expected: [] },
  {
    name: 'a speaker that is being replaced',
    arrange(fixture) {
      fixture.putPod('speaker-2', { age: 20, main: CREATING })
      fixture.reportUnreachable()
    },
    expected: [TRANSITION],
  },
  {
    name: 'a speaker that has not started after 30 s',
    arrange: (fixture) => fixture.putPod('speaker-2', { age: 30, main: CREATING }),
    expected: ['error speakerMissing'],
  },
  {
    name: 'all speakers being replaced at once',
    arrange(fixture) {
      for (const name of ['speaker-1', 'speaker-2']) fixture.putPod(name, { age: 1, main: CREATING })
    },
    expected: ['error speakerMissing'],
  },
  {
    name: 'a terminating speaker whose container has ended',
    arrange(fixture) {
      const metadata = { deletionTimestamp: fixture.ago(-28), deletionGracePeriodSeconds: 30 }
      const main = { state: { terminated: { exitCode: 0, reason: 'Completed' } } }
      fixture.putPod('speaker-2', { main, metadata, status: { phase: 'Succeeded' } })
    },
    expected: [TRANSITION],
  },
  {
    name: 'the moment between the old and the new speaker Pod',
    arrange(fixture) {
      fixture.deletePod('speaker-2')
      fixture.api.delete(BGP_SESSION_STATES, { namespace: NAMESPACE, name: 'node-2-tor' })
      fixture.putWorkload('speaker', 1)
    },
    expected: [TRANSITION],
  },
  {
    name: 'a speaker Pod that is never created',
    arrange: (fixture) => fixture.deletePod('speaker-2'),
    expected: ['warning speakerMissing'],
  },
  {
    name: 'a new speaker without its BGP session',
    arrange(fixture) {
      fixture.putPod('speaker-2', { age: 5, isReady: false })
      fixture.putSession({ bgpStatus: 'Active' })
      fixture.reportUnreachable()
    },
    expected: [TRANSITION],
  },
  {
    name: 'a new speaker behind a firewall',
    arrange(fixture) {
      fixture.putPod('speaker-2', { age: 15 })
      fixture.reportUnreachable()
      fixture.reportUnreachable('node-2', 'node-1')
    },
    expected: ['error speakerUnreachable'],
  },
  {
    name: 'a speaker that never becomes ready',
    arrange: (fixture) => fixture.putPod('speaker-2', { age: 30, isReady: false }),
    expected: ['warning speakerNotReady'],
  },
  {
    name: 'a speaker that the controller has marked as not ready',
    arrange(fixture) {
      fixture.putPod('speaker-2', { isReady: false })
      const findings = [createFinding('podsMarked', 'Node node-2 is silent.', { concerns: ['Node node-2'] })]
      publishReport(fixture.context, { findings: [{ topic: 'deadNodes', findings }] })
    },
    expected: ['warning podsMarked'],
  },
  {
    name: 'a speaker that never becomes ready, while the Pods of another node are marked',
    arrange(fixture) {
      fixture.putPod('speaker-2', { isReady: false })
      const findings = [createFinding('podsMarked', 'Node node-1 is silent.', { concerns: ['Node node-1'] })]
      publishReport(fixture.context, { findings: [{ topic: 'deadNodes', findings }] })
    },
    expected: ['warning podsMarked', 'warning speakerNotReady'],
  },
  {
    name: 'a speaker that has just been restarted after a crash',
    arrange(fixture) {
      const lastState = { terminated: { exitCode: 1, reason: 'Error', finishedAt: fixture.ago(11) } }
      fixture.putPod('speaker-2', { main: { state: { running: { startedAt: fixture.ago(1) } }, lastState } })
    },
    expected: ['warning speakerNotReady'],
  },
  {
    name: 'a new speaker whose sidecar has no image',
    arrange: (fixture) => fixture.putPod('speaker-2', { age: 2, sidecar: waitFor('ImagePullBackOff') }),
    expected: ['warning containerFailing'],
    message:
      /^The container nftables-agent is in ImagePullBackOff\. Its image is example\.com\/nftables-agent:2\. Check /,
  },
  {
    name: 'a new speaker in a crash loop',
    arrange: (fixture) => fixture.putPod('speaker-2', { age: 2, main: waitFor('CrashLoopBackOff') }),
    expected: ['error speakerMissing'],
    message: /CrashLoopBackOff.*container speaker has the image example\.com\/speaker:2/,
  },
  {
    name: 'a controller that is being replaced while a webhook call fails',
    arrange(fixture) {
      fixture.putPod('controller-2', { age: 5, main: CREATING })
      publishReport(fixture.context, { webhookError: { value: 'connection refused' } })
    },
    expected: [TRANSITION],
  },
  {
    name: 'a webhook call that failed while a controller started, and has not been repeated yet',
    arrange(fixture) {
      fixture.putPod('controller-2', { age: 35 })
      publishReport(fixture.context, { at: fixture.ago(19), webhookError: { value: 'connection refused' } })
    },
    expected: [TRANSITION],
  },
  {
    name: 'a webhook call that failed after a controller had started',
    arrange(fixture) {
      fixture.putPod('controller-2', { age: 35 })
      publishReport(fixture.context, { at: fixture.ago(5), webhookError: { value: 'connection refused' } })
    },
    expected: ['error webhookUnreachable'],
  },
  {
    name: 'a controller without its image',
    arrange: (fixture) => fixture.putPod('controller-2', { age: 2, main: waitFor('ErrImagePull') }),
    expected: ['warning containerFailing'],
    message: /^The container controller is in ErrImagePull/,
  },
  {
    name: 'a controller that is not ready',
    arrange: (fixture) => fixture.putPod('controller-2', { isReady: false }),
    expected: ['warning controllerNotReady'],
    message: /^1 of 2 controllers is ready/,
  },
  {
    name: 'a controller Pod that is never created',
    arrange: (fixture) => fixture.deletePod('controller-2'),
    expected: ['warning controllerNotReady'],
  },
  {
    name: 'a Lease that has just been released',
    arrange: (fixture) => fixture.putLease({ holderIdentity: '', renewTime: fixture.ago(1) }),
    expected: [],
  },
  {
    name: 'a new leader that has not published its report',
    arrange: (fixture) =>
      fixture.putLease({ holderIdentity: 'other_0', renewTime: fixture.ago(0), acquireTime: fixture.ago(2) }),
    expected: [],
  },
  {
    name: 'a Lease that nobody acquires',
    arrange: (fixture) => fixture.putLease({ holderIdentity: '', leaseDurationSeconds: 1, renewTime: fixture.ago(25) }),
    expected: ['error noLeader'],
  },
  ...[
    { leaseDurationSeconds: 15, age: 23, expected: [] },
    { leaseDurationSeconds: 15, age: 36, expected: ['error noLeader'] },
    { leaseDurationSeconds: 60, age: 62, expected: [] },
  ].map(({ leaseDurationSeconds, age, expected }) => ({
    name: `a Lease of ${leaseDurationSeconds} s whose holder crashed ${age} s ago`,
    arrange: (fixture: Fixture) => fixture.putLease({ leaseDurationSeconds, renewTime: fixture.ago(age) }),
    expected,
  })),
  {
    name: 'a drained node that was never cordoned',
    arrange: (fixture) => fixture.drain(),
    expected: ['note nodeDrained'],
  },
  {
    name: 'a drained node that has just been switched off',
    arrange(fixture) {
      fixture.drain()
      fixture.reportUnreachable()
    },
    expected: ['note nodeDrained'],
    message: /^node-2 is drained and down\.$/,
  },
  {
    name: 'a drained node that is lost together with its controller',
    arrange(fixture) {
      fixture.drain()
      fixture.loseNode()
    },
    expected: ['note nodeDrained', TRANSITION],
  },
  {
    name: 'a drained node that is switched off although it still announces',
    arrange(fixture) {
      fixture.drain()
      fixture.report('node-2', { drain: { remaining: 1 } })
      fixture.reportUnreachable()
    },
    expected: ['error speakerUnreachable'],
  },
  {
    name: 'a speaker that starts after a reboot',
    arrange(fixture) {
      const terminated = { exitCode: 255, reason: 'Unknown', finishedAt: fixture.ago(3) }
      fixture.putPod('speaker-2', { main: { state: { terminated } } })
    },
    expected: [TRANSITION],
  },
  {
    name: 'a speaker that was killed by a reboot, and starts again',
    arrange: (fixture) => putKilledSpeaker(fixture, { killedAge: 60, sandboxAge: 2 }),
    expected: [TRANSITION],
  },
  {
    name: 'a speaker that was killed by a reboot, and does not start again',
    arrange: (fixture) => putKilledSpeaker(fixture, { killedAge: 120, sandboxAge: 60 }),
    expected: ['error speakerMissing'],
  },
  {
    name: 'a speaker that was killed after its sandbox had started',
    arrange: (fixture) => putKilledSpeaker(fixture, { killedAge: 1, sandboxAge: 5 }),
    expected: ['error speakerMissing'],
  },
  {
    name: 'a drained node that has just been uncordoned',
    arrange(fixture) {
      fixture.drain()
      fixture.uncordon(5)
    },
    expected: ['note nodeDrained'],
  },
  {
    name: 'a node that is still drained 30 s after it was uncordoned',
    arrange(fixture) {
      fixture.drain()
      fixture.uncordon(30)
    },
    expected: ['warning undrainForgotten'],
  },
  {
    name: 'a BGP session right after the end of a drain',
    arrange(fixture) {
      fixture.putSession({ bgpStatus: 'Idle' })
      fixture.report('node-2', { conditions: [{ ...UNDRAINED_CONDITION, lastTransitionTime: fixture.ago(2) }] })
    },
    expected: [TRANSITION],
  },
  {
    name: 'a BGP session that is still down 30 s after the end of a drain',
    arrange(fixture) {
      fixture.putSession({ bgpStatus: 'Active' })
      fixture.report('node-2', { conditions: [{ ...UNDRAINED_CONDITION, lastTransitionTime: fixture.ago(30) }] })
    },
    expected: ['error noSession'],
  },
  {
    name: 'BFD that is coming up',
    arrange: (fixture) => fixture.putSession({ bfdStatus: 'down' }, 2),
    expected: [TRANSITION],
  },
  {
    name: 'BFD that stays down while BGP is up',
    arrange: (fixture) => fixture.putSession({ bfdStatus: 'down' }, 15),
    expected: ['warning bfdDown'],
  },
  ...[
    { code: 'bfdNotOpened', node: 'node-2', expected: ['warning bfdNotOpened'] },
    { code: 'bfdNotOpened', node: 'node-1', expected: ['warning bfdDown', 'warning bfdNotOpened'] },
    { code: 'hostPortInUse', node: 'node-2', expected: ['warning bfdDown', 'warning hostPortInUse'] },
  ].map(({ code, node, expected }) => ({
    name: `BFD that stays down on node-2 while ${node} reports ${code}`,
    arrange(fixture: Fixture) {
      fixture.putSession({ bfdStatus: 'down' }, 15)
      fixture.report(node, {
        conditions: [{ type: `metallb.io/${code}`, status: 'True', message: 'A port is taken.' }],
      })
    },
    expected,
  })),
  {
    name: 'a delayed failback',
    arrange: (fixture) =>
      fixture.report('node-2', { conditions: [{ type: 'metallb.io/failbackPending', status: 'True' }] }),
    expected: ['note failbackPending'],
  },
  {
    name: 'a boot delay',
    arrange: (fixture) => fixture.report('node-2', { conditions: [{ type: 'metallb.io/bootDelay', status: 'True' }] }),
    expected: ['note bootDelay'],
  },
  {
    name: 'the only address moving to another node',
    arrange: ({ api }) => api.delete(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'l2-web' }),
    expected: [],
  },
  {
    name: 'a Service that is scaled to 0',
    arrange({ api }) {
      const conditions = [{ type: 'metallb.io/Announced', status: 'False', reason: 'ScaledToZero', message: 'idle' }]
      api.patch(SERVICES, WEB, { status: { conditions } })
    },
    expected: ['note scaledToZero'],
  },
  {
    name: 'a Service that is scaled to 0 and whose request was rejected',
    arrange({ api }) {
      const conditions = [
        { type: 'metallb.io/Announced', status: 'False', reason: 'ScaledToZero', message: 'idle' },
        { type: ADDRESS_ASSIGNED_CONDITION, status: 'True', reason: 'UnknownPool', message: 'no such pool' },
      ]
      api.patch(SERVICES, WEB, { status: { conditions } })
    },
    expected: ['error unknownPool'],
  },
  {
    name: 'a speaker that stays unready with an error that only it sees',
    arrange(fixture) {
      fixture.putPod('speaker-2', { isReady: false })
      fixture.reportInvalid(30)
    },
    expected: ['error speakerConfigInvalid'],
    message: /the memberlist key is empty/,
  },
  {
    name: 'a ready speaker that rejects a configuration which is valid for the CLI',
    arrange: (fixture) => fixture.reportInvalid(30),
    expected: ['error speakerConfigInvalid'],
  },
  {
    name: 'a speaker that has just begun to wait for a Secret',
    arrange: (fixture) => fixture.reportInvalid(2),
    expected: [TRANSITION],
  },
  {
    name: 'a Service whose announcement no speaker ever confirms',
    arrange({ api, context }) {
      api.delete(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'l2-web' })
      publishReport(context, { unconfirmedServices: ['default/web'] })
    },
    expected: ['warning announcementUnconfirmed'],
  },
  {
    name: "a Service whose announcement was confirmed after the controller's report",
    arrange: ({ context }) => publishReport(context, { unconfirmedServices: ['default/web'] }),
    expected: [],
  },
  ...[
    { age: 1, expected: [TRANSITION] },
    { age: 25, expected: [TRANSITION] },
    { age: 35, expected: ['error noIPAllocated'] },
  ].map(({ age, expected }) => ({
    name: `a Service that has had no address for ${age} s`,
    arrange(fixture: Fixture) {
      fixture.api.put(SERVICES, buildLoadBalancer('default/new', ''))
      fixture.api.patch(SERVICES, { ...WEB, name: 'new' }, { metadata: { creationTimestamp: fixture.ago(age) } })
    },
    expected,
  })),
]

for (const { name, arrange, expected, message } of CASES) {
  const exitStatus = expected.every((one) => one.startsWith('note ')) ? 0 : 1
  test(`status and doctor exit with ${exitStatus} for ${name}`, async () => {
    const fixture = new Fixture()
    const { context } = fixture
    arrange(fixture)
    const { findings } = await readClusterStatus(context)
    assert.deepEqual([...new Set(findings.map(({ severity, code }) => `${severity} ${code}`))].toSorted(), expected)
    if (message) assert.match(findings[0]?.message ?? '', message)
    for (const run of [runStatus, runDoctor]) {
      assert.equal(await context.run(() => run(context, { output: 'table' })), exitStatus, context.stdout)
    }
  })
}

const OUR_LABELS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const METALLB_LABELS = { 'app.kubernetes.io/component': 'speaker' }
const ON_DELETE = { updateStrategy: { type: 'OnDelete' } }
const buildOwnerReferences = (name: string) => [{ kind: 'DaemonSet', name }]

/** A speaker Pod of a take-over. `terminatingFor` and `age` are in seconds. */
type TakeOverPod = PodOptions & Readonly<{ isUpstream?: boolean; terminatingFor?: number }>

const OLD: TakeOverPod = { isUpstream: true }
const NEW: TakeOverPod = {}

const TAKE_OVER_CASES: readonly Readonly<{
  name: string
  /** The speakers of node-1 and node-2. */
  speakers: readonly TakeOverPod[]
  isNode2Down?: true
  /** The state of frr-k8s, which has a Pod on node-2. It is kept if the user's own FRRConfigurations need it. */
  frr?: 'kept' | 'leaving'
  /** An unrelated DaemonSet in the same namespace, which has a Pod on node-2. */
  unrelated?: string
  /** A patch of the speaker DaemonSet. */
  daemonSet?: object
  isStalled: boolean
}>[] = [
  {
    name: "a dead node still lists MetalLB's speaker",
    speakers: [OLD, { ...OLD, isReady: false }],
    isNode2Down: true,
    isStalled: true,
  },
  {
    name: "the last of MetalLB's speakers is terminating on a dead node",
    speakers: [NEW, { ...OLD, terminatingFor: 5 }],
    isNode2Down: true,
    isStalled: true,
  },
  {
    name: 'a new speaker is pending on a dead node',
    speakers: [OLD, { age: 5, main: CREATING }],
    isNode2Down: true,
    isStalled: true,
  },
  {
    name: 'a dead node holds up only the removal of frr-k8s',
    speakers: [NEW, { isReady: false }],
    isNode2Down: true,
    frr: 'leaving',
    isStalled: true,
  },
  {
    name: 'a dead node has a Pod of frr-k8s but no speaker',
    speakers: [NEW],
    isNode2Down: true,
    frr: 'leaving',
    isStalled: true,
  },
  { name: 'a new speaker never gets ready', speakers: [OLD, { age: 130, isReady: false }], isStalled: true },
  { name: 'an old speaker never ends', speakers: [OLD, { ...OLD, terminatingFor: 130 }], isStalled: true },
  { name: 'a node pulls the image slowly', speakers: [OLD, { age: 110, main: CREATING }], isStalled: false },
  { name: 'an old speaker is terminating', speakers: [OLD, { ...OLD, terminatingFor: 5 }], isStalled: false },
  { name: 'frr-k8s leaves healthy nodes', speakers: [NEW, NEW], frr: 'leaving', isStalled: false },
  { name: 'a dead node has no Pod', speakers: [OLD], isNode2Down: true, isStalled: false },
  {
    name: 'a dead node has only the Pod of an unrelated DaemonSet',
    speakers: [OLD],
    isNode2Down: true,
    unrelated: 'kube-proxy',
    isStalled: false,
  },
  { name: 'a node dies in an ordinary cluster', speakers: [NEW, NEW], isNode2Down: true, isStalled: false },
  { name: 'a node dies where frr-k8s stays', speakers: [NEW, NEW], isNode2Down: true, frr: 'kept', isStalled: false },
  {
    name: 'a revert has begun',
    speakers: [OLD, OLD],
    isNode2Down: true,
    frr: 'leaving',
    daemonSet: { metadata: { annotations: { [REVERT_ANNOTATION]: '{}' } }, spec: ON_DELETE },
    isStalled: false,
  },
  {
    name: "the DaemonSet is MetalLB's again",
    speakers: [OLD, NEW],
    isNode2Down: true,
    daemonSet: { spec: { template: { metadata: { labels: { component: null } } } } },
    isStalled: false,
  },
]

function putTakeOverSpeaker(fixture: Fixture, name: string, pod: TakeOverPod): void {
  const labels = pod.isUpstream ? METALLB_LABELS : OUR_LABELS
  const deletion = pod.terminatingFor === undefined ? {} : { deletionTimestamp: fixture.ago(pod.terminatingFor) }
  const ownerReferences = buildOwnerReferences('speaker')
  fixture.putPod(name, { ...pod, metadata: { labels, ownerReferences, ...deletion } })
}

function putFrr({ api }: Fixture, isLeaving: boolean): void {
  const metadata = { namespace: NAMESPACE, name: 'metallb-frr-k8s' }
  const annotations = { 'metallb.io/retired-by': 'metallb' }
  api.put(DAEMON_SETS, { metadata: { ...metadata, annotations }, spec: isLeaving ? ON_DELETE : {} })
  putDaemonPod(api, metadata.name)
}

/** Puts the Pod of this DaemonSet on node-2. */
function putDaemonPod(api: Fixture['api'], name: string): void {
  const metadata = { namespace: NAMESPACE, name, ownerReferences: buildOwnerReferences(name) }
  api.put(PODS, { metadata, spec: { nodeName: 'node-2' } })
}

for (const { name, speakers, isNode2Down, frr, unrelated, daemonSet, isStalled } of TAKE_OVER_CASES) {
  test(`status and doctor report ${isStalled ? 'a' : 'no'} stalled take-over if ${name}`, async () => {
    const fixture = new Fixture()
    const { api, context } = fixture
    if (isNode2Down) fixture.loseNode()
    if (frr) putFrr(fixture, frr === 'leaving')
    if (unrelated) putDaemonPod(api, unrelated)

    fixture.deletePod('speaker-2')
    for (const [index, pod] of speakers.entries()) putTakeOverSpeaker(fixture, `speaker-${index + 1}`, pod)
    api.put(DAEMON_SETS, {
      metadata: { namespace: NAMESPACE, name: 'speaker' },
      spec: { template: { metadata: { labels: OUR_LABELS } } },
      status: { observedGeneration: 1, desiredNumberScheduled: speakers.length },
    })
    if (daemonSet) api.patch(DAEMON_SETS, { namespace: NAMESPACE, name: 'speaker' }, daemonSet)

    const { findings } = await readClusterStatus(context)
    const stalled = findings.filter(({ code }) => code === 'takeOverStalled').flatMap(({ concerns }) => concerns)
    assert.deepEqual(stalled, isStalled ? ['Node node-2'] : [])

    for (const run of [runStatus, runDoctor]) {
      await context.run(() => run(context, { output: 'table' }))
      const text = context.stdout.replaceAll(/\s+/g, ' ')
      assert.equal(text.includes('The take-over from MetalLB has stalled on node-2.'), isStalled, text)
    }
  })
}

for (const { name, pod, exitStatus, summary } of [
  {
    name: 'is in a crash loop',
    pod: { main: waitFor('CrashLoopBackOff') },
    exitStatus: 1,
    summary: /no node announces/,
  },
  {
    name: 'is being replaced',
    pod: { age: 2, main: CREATING },
    exitStatus: 0,
    summary: /no speaker has reported announcing it yet/,
  },
]) {
  test(`explain exits with ${exitStatus} for a Service whose only status object is from a speaker that ${name}`, async () => {
    const fixture = new Fixture()
    const { context } = fixture
    fixture.putPod('speaker-1', pod)
    const status = await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))
    assert.equal(status, exitStatus, context.stdout)
    assert.match(context.stdout.replaceAll(/\s+/g, ' '), summary)
  })
}
