// SPDX-License-Identifier: Apache-2.0
/** Scenarios with mistakes in objects and in commands. */
import assert from 'node:assert/strict'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { mention } from '../../framework/mention.ts'
import {
  applyPoolWithServices,
  buildL2Advertisement,
  buildPeer,
  buildPool,
  buildService,
  EXCLUDE_LABEL,
  IPS_ANNOTATION,
  POOL_ANNOTATION,
} from './builders.ts'
import { assertReachable } from './printed-fixes.ts'
import {
  buildBgpService,
  buildL2Service,
  expectDenial,
  expectExplain,
  expectNoSuggestedFix,
  expectWarning,
  expectWarningEvent,
  type MistakeScenario,
  type ScenarioRound,
  selectNode,
  startWebPod,
} from './scenario.ts'

/** Creates a scenario in which `move` must refuse to give a working address to the Service `NAME-target`. */
function createMoveScenario(
  name: string,
  { service, ip, targetSpec, reason }: Readonly<{ service: string; ip: string; targetSpec: object; reason: RegExp }>,
): MistakeScenario {
  return {
    name,
    async prepare(admin) {
      await admin.apply(...buildL2Service(service, `${ip}/32`), buildService(`${service}-target`, {}, targetSpec))
      await admin.waitForClient(ip, 'succeeds')
    },
    inject: async (admin) => (await admin.run(`kubectl metallb move ${service} ${service}-target; echo exit=$?`)).text,
    injectOutput: { contains: [reason, /--force/, /exit=1 $/] },
    async verify(admin) {
      assert.deepEqual(await admin.waitForAddresses(service), [ip])
      await admin.waitForClient(ip, 'succeeds')
    },
  }
}

const COMMAND_SCENARIOS: readonly MistakeScenario[] = [
  createMoveScenario('move refuses a target without Pods', {
    service: 'gateway',
    ip: '192.168.1.140',
    targetSpec: { selector: { app: 'absent' } },
    reason: mention('default/gateway-target', 'no ready IPv4', 'endpoint'),
  }),
  createMoveScenario('move refuses a target that lacks a port of the source', {
    service: 'plain',
    ip: '192.168.1.141',
    targetSpec: { ports: [{ port: 8443, targetPort: 8080 }] },
    reason: mention('default/plain-target lacks', 'port 80/TCP'),
  }),
  {
    name: 'the webhook denies an L2Advertisement in the wrong namespace',
    inject: (admin) => admin.apply({ ...buildL2Advertisement('lan'), metadata: { name: 'lan', namespace: 'default' } }),
    injectOutput: expectDenial('metallb-system', 'wrongNamespace'),
  },
  {
    name: 'the webhook denies a retention period in days',
    inject: (admin) =>
      admin.apply(buildMetallbObject('IPAddressPool', 'weekly', { addresses: ['192.168.1.142/32'], retainFor: '7d' })),
    injectOutput: expectDenial('spec.retainFor', '168h', 'week'),
  },
  {
    name: 'helm template rejects an unknown log level, and lists the allowed values',
    inject: async (admin) =>
      (await admin.run('helm template m deploy/helm/metallb --set speaker.logLevel=verbose; echo exit=$?')).text,
    injectOutput: { contains: [/logLevel.*debug.*info.*warn/, /exit=1 $/] },
  },
]

const ADVERTISEMENT_SCENARIOS: readonly MistakeScenario[] = [
  {
    name: 'kubectl apply warns about a second L2Advertisement that restricts nothing',
    isRepresentative: true,
    prepare: (admin) => admin.apply(...buildL2Service('everywhere', '192.168.1.143/32')),
    inject: (admin) =>
      admin.apply(buildL2Advertisement('only-edge', { ipAddressPools: ['everywhere'], ...selectNode('node-1') })),
    injectOutput: expectWarning('only-edge', 'everywhere'),
    finding: { code: 'ineffectiveRestriction', contains: [/only-edge/, /everywhere/] },
    commands: [expectExplain('pool everywhere', /ineffectiveRestriction/)],
  },
  {
    name: 'explain corrects a misspelled pool name in an L2Advertisement',
    isRepresentative: true,
    inject: (admin) =>
      admin.apply(...buildL2Service('two', '192.168.1.144/32', { advertisement: { ipAddressPools: ['tow'] } })),
    injectOutput: expectWarning('you mean two'),
    printsFix: true,
    finding: { code: 'unknownPool', contains: [mention('you mean two')] },
    commands: [
      { ...expectExplain('service two', /tow/, /patch .*l2advertisement two .*"two"/), lacks: /two-too|kind: L2Adv/ },
    ],
  },
  {
    name: 'explain corrects a misspelled host name in nodeSelectors',
    inject: (admin) =>
      admin.apply(...buildL2Service('host', '192.168.1.145/32', { advertisement: selectNode('node1') })),
    injectOutput: expectWarning('you mean node-1'),
    printsFix: true,
    finding: { code: 'unknownLabel', contains: [mention('you mean node-1')] },
    commands: [
      {
        ...expectExplain('service host', /patch .*l2advertisement host .*"node-1"/),
        lacks: /"nodeSelectors": ?(null|\[\])/,
      },
    ],
  },
  {
    name: 'explain advises extending nodeSelectors, and not another traffic policy, if they leave out the only Pod',
    prepare: (admin) => startWebPod(admin, 'edge', 'node-3'),
    inject(admin) {
      const service = { selector: { app: 'edge' }, externalTrafficPolicy: 'Local' }
      return admin.apply(
        ...buildL2Service('edge', '192.168.1.146/32', { advertisement: selectNode('node-1'), service }),
      )
    },
    finding: {
      code: 'notOwner',
      contains: [mention('run on node-3', 'extend the nodeSelectors', 'L2Advertisement edge')],
    },
    commands: [expectExplain('service edge', mention('extend the nodeSelectors')), expectNoSuggestedFix('edge')],
    async repair(admin) {
      await admin.apply(buildL2Advertisement('edge', selectNode('node-3')))
      await assertReachable(admin, 'edge')
    },
  },
  {
    name: 'explain does not suggest advertising a pool inside the Service network',
    inject: (admin) =>
      admin.apply(buildPool('internal', '10.96.5.0/24'), buildService('internal', { [POOL_ANNOTATION]: 'internal' })),
    injectOutput: expectWarning('Service network 10.96'),
    finding: { code: 'poolOverlapsNetwork', concerns: ['IPAddressPool internal'] },
    commands: [
      { ...expectExplain('service internal', mention('Service network 10.96')), lacks: /kind"?: ?"?L2Advertisement/ },
    ],
  },
  {
    name: 'explain reports a BGPPeer whose passwordSecret is in another namespace',
    inject: (admin) =>
      admin.apply(
        {
          apiVersion: 'v1',
          kind: 'Secret',
          metadata: { name: 'uplink', namespace: 'default' },
          type: 'kubernetes.io/basic-auth',
          stringData: { password: 'example' },
        },
        ...buildBgpService('uplink', 9, { passwordSecret: { name: 'uplink', namespace: 'default' } }),
      ),
    injectOutput: expectWarning('Secret uplink', 'unknownSecret'),
    finding: { code: 'unknownSecret', concerns: ['BGPPeer uplink'], contains: [mention('namespace')] },
    commands: [
      // The exit status would be 2 if `explain` took the invalid BGPPeer for a missing one.
      { ...expectExplain('peer uplink', mention('Secret uplink')), lacks: /reachesNoPeer/ },
      // This advice takes the place of the advice to create a BGPPeer.
      { line: 'kubectl metallb peers', contains: [/uplink/, mention('Correct the configuration')] },
    ],
  },
]

const SERVICE_SCENARIOS: readonly MistakeScenario[] = [
  {
    name: 'status reports a named targetPort that no container declares',
    inject: (admin) => admin.apply(buildService('port-name', {}, { ports: [{ port: 80, targetPort: 'http' }] })),
    finding: {
      code: 'targetPortClosed',
      concerns: ['Service default/port-name'],
      contains: [mention('No Pod', 'port named')],
    },
    commands: [expectExplain('service port-name', mention('No Pod', 'port named "http"', 'Correct', 'targetPort'))],
  },
  {
    name: 'status reports a loadBalancerClass that no load balancer handles',
    inject: (admin) => admin.apply(buildService('class', {}, { loadBalancerClass: 'metallb' })),
    finding: { code: 'otherClass', concerns: ['Service default/class'], contains: [/spec\.loadBalancerClass/] },
    commands: [expectExplain('service class', mention('class "metallb"'))],
  },
  {
    name: 'status reports an IPv4 Service that requests an IPv6 pool',
    inject: (admin) => admin.apply(...buildL2Service('family', 'fd00:2::240/124')),
    finding: {
      code: 'poolLacksFamily',
      concerns: ['Service default/family'],
      contains: [mention('pool family', 'IPv4')],
    },
    commands: [expectWarningEvent('family', mention('pool family', 'IPv4'))],
  },
  {
    name: 'explain suggests removing the exclude label from the only node with a Pod of a Local Service',
    async prepare(admin) {
      await startWebPod(admin, 'excluded', 'node-2')
      await admin.apply(buildService('excluded', {}, { selector: { app: 'excluded' }, externalTrafficPolicy: 'Local' }))
    },
    inject: (admin) => admin.mustRun(`kubectl label node node-2 ${EXCLUDE_LABEL}=false`),
    printsFix: true,
    finding: { code: 'nodeLabeledExcludeBalancers', concerns: ['Service default/excluded'], contains: [/node-2/] },
    commands: [
      {
        ...expectExplain('service excluded', /kubectl label node node-2 .*exclude-from-external-load-balancers-/),
        lacks: /"externalTrafficPolicy":"Cluster"/,
      },
      // The explanation must not be the harmless one that another node announces the Service.
      expectExplain("service excluded -o 'jsonpath={.code}'", /nodeLabeledExcludeBalancers/),
    ],
    repair: (admin) => admin.mustRun(`kubectl label node node-2 ${EXCLUDE_LABEL}-`),
  },
  {
    name: 'explain corrects a requested address with a prefix length',
    inject: (admin) => admin.apply(buildService('cidr', { [IPS_ANNOTATION]: '192.168.1.248/32' })),
    printsFix: true,
    finding: { code: 'invalidRequest', concerns: ['Service default/cidr'], contains: [/192\.168\.1\.248\/32/] },
    commands: [expectExplain('service cidr', /metallb\.io\/loadBalancerIPs=192\.168\.1\.248 /)],
  },
  {
    name: 'status reports a Service that binds the AddressReservation of another namespace',
    async prepare(admin) {
      const spec = { pool: 'lan', addresses: ['192.168.1.249'], namespaces: ['edge'] }
      await admin.apply({
        ...buildMetallbObject('AddressReservation', 'front-door', spec),
        apiVersion: 'ipam.metallb.io/v1alpha1',
      })
    },
    inject: (admin) => admin.apply(buildService('door', { 'ipam.metallb.io/reservation': 'front-door' })),
    finding: {
      code: 'addressReserved',
      concerns: ['Service default/door'],
      contains: [mention('namespace default'), /spec\.namespaces/],
    },
    commands: [expectExplain('service door', mention('front-door', 'namespace default'))],
  },
]

export const CONFIGURATION_ROUND: ScenarioRound = {
  name: 'mistakes in advertisements, Services and commands',
  scenarios: [...COMMAND_SCENARIOS, ...ADVERTISEMENT_SCENARIOS, ...SERVICE_SCENARIOS],
}

/** This scenario has its own round, because pools that are created together share one burst of ARP probes. */
export const WHOLE_SUBNET_ROUND: ScenarioRound = {
  name: 'a pool that is applied together with its Services',
  scenarios: [
    {
      name: "a pool that covers half of the subnet allocates neither a BGP peer's nor another router's address",
      async prepare(admin) {
        await admin.startRouter(1, 64500)
        await admin.startRouter(2, 64500)
        await admin.apply(buildPeer('first-router', 1))
      },
      inject: (admin) => applyPoolWithServices(admin, 'half', '192.168.1.0/25', 3),
      service: 'half-1',
      printsFix: true,
      finding: {
        code: 'poolOverlapsNode',
        concerns: ['IPAddressPool half'],
        contains: [mention('Write', 'instead')],
        // No suggested range may start with the address of a router.
        lacks: /192\.168\.1\.[12][-/]/,
      },
      async verify(admin) {
        const addresses = await admin.waitForAddresses('half-1', 'half-2', 'half-3')
        assert.deepEqual(
          addresses.filter((ip) => /\.([012]|1[0-3])$/.test(ip)),
          [],
        )
      },
    },
  ],
}
