// SPDX-License-Identifier: Apache-2.0
/** Scenarios with the most common mistakes in pools and Services. */
import assert from 'node:assert/strict'
import { WEB_IMAGE } from '../../framework/cluster/images.ts'
import { mention } from '../../framework/mention.ts'
import {
  applyLanPool,
  applyPoolWithServices,
  buildL2Advertisement,
  buildPeer,
  buildPod,
  buildPool,
  buildService,
  DOCTOR_COMMAND,
  formatLanRange,
  IPS_ANNOTATION,
  KUBECTL_METALLB_SYSTEM,
  POOL_ANNOTATION,
  SHARING_KEY_ANNOTATION,
  STATUS_COMMAND,
} from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import {
  expectDenial,
  expectDescribe,
  expectExplain,
  expectServiceFinding,
  expectWarning,
  expectWarningEvent,
  type MistakeScenario,
  type ScenarioRound,
} from './scenario.ts'

/** Applies an object that the later rounds need. Unlike with `admin.apply`, it is not deleted after the round. */
function applyPermanently(admin: AdminShellFixture, object: object): Promise<string> {
  return admin.mustRun('kubectl apply -f -', JSON.stringify(object))
}

/** Starts in a cluster without pools, and leaves the pool `lan` behind. */
export const FIRST_POOL_ROUND: ScenarioRound = {
  name: 'mistakes in the first pool',
  scenarios: [
    {
      name: 'kubectl apply warns about a pool that covers the whole subnet',
      // The speakers must have reported the gateway's address.
      prepare: (admin) =>
        admin.waitForOutput(`${KUBECTL_METALLB_SYSTEM} get configurationstates -o json`, /"192\.168\.1\.10"/),
      inject: (admin) => applyPermanently(admin, buildPool('lan', '192.168.1.0/24', true)),
      injectOutput: expectWarning(
        '192.168.1.10 is',
        'a gateway',
        'Write 192.168.1.1-192.168.1.9 192.168.1.14-192.168.1.254',
      ),
      finding: { code: 'poolOverlapsNode', contains: [mention('Write 192.168.1.1-192.168.1.9')] },
      printsFix: true,
      async verify(admin) {
        assert.deepEqual(await admin.waitForAddresses('web'), ['192.168.1.1'])

        // The client must be able to reach the Service after the printed fix.
        await applyPermanently(admin, buildL2Advertisement('lan'))
      },
      async repair(admin) {
        await applyLanPool(admin)

        // Shortly after the first pool has arrived, the controller waits 10 s before it releases an address.
        await admin.waitForOutput('kubectl get service web', / 192\.168\.1\.220 /)
        await admin.waitForOutput(STATUS_COMMAND, /SERVICES 1 Announced/)
        assert.match(await admin.mustRun('kubectl metallb explain pool lan'), mention('next free', '192.168.1.221'))
      },
    },
  ],
}

function createRenamedPoolScenario(): MistakeScenario {
  const services = [1, 2, 3, 4, 5].map((number) => `named-${number}`)
  let addresses: readonly string[] = []

  return {
    name: 'renaming a pool warns about lost addresses, and the Services get the same addresses back',
    async prepare(admin) {
      await admin.apply(
        buildPool('named', formatLanRange(40, 49)),
        buildL2Advertisement('named', { ipAddressPools: ['named', 'renamed'] }),
      )
      await admin.apply(...services.map((name) => buildService(name, { [POOL_ANNOTATION]: 'named' })))
      addresses = await admin.waitForAddresses(...services)
    },
    inject: (admin) => admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete ipaddresspool named`),
    injectOutput: expectWarning('5 Services lose', 'addresses', 'deletion', 'IPAddressPool named'),
    async verify(admin) {
      await admin.waitForOutput(`kubectl get service ${services.join(' ')}`, /(<pending>.*){5}/)

      await admin.mustRun(`kubectl annotate --overwrite service ${services.join(' ')} ${POOL_ANNOTATION}=renamed`)
      // The first free addresses of the new pool differ from the old ones.
      await admin.apply(buildPool('renamed', formatLanRange(35, 49)))

      assert.deepEqual(await admin.waitForAddresses(...services), addresses)
    },
  }
}

export const APPLY_ROUND: ScenarioRound = {
  name: 'mistakes that are reported when an object is applied',
  scenarios: [
    {
      name: 'kubectl apply warns about a pool inside the Pod network',
      // kubeadm sets this field.
      prepare: (admin) => admin.mustRun(`kubectl patch node node-1 -p '{"spec": {"podCIDR": "10.244.1.0/24"}}'`),
      inject: (admin) => admin.apply(buildPool('pods', '10.244.1.0/28')),
      injectOutput: expectWarning('Pod network 10.244.1.0/24'),
      finding: { code: 'poolOverlapsNetwork', contains: [mention('Pod network 10.244.1.0/24')] },
    },
    {
      name: 'kubectl apply warns about a pool inside the Service network',
      inject: (admin) => admin.apply(buildPool('inner', '10.96.0.64/28')),
      injectOutput: expectWarning('Service network 10.96'),
      finding: { code: 'poolOverlapsNetwork', contains: [mention('Service network 10.96')] },
    },
    {
      name: 'the webhook denies overlapping pools',
      inject: (admin) => admin.apply(buildPool('second', formatLanRange(250, 252))),
      injectOutput: expectDenial('pool lan', 'poolOverlap'),
    },
    {
      name: 'the webhook denies a range that ends with a bare number',
      inject: (admin) => admin.apply(buildPool('short', '192.168.1.20-29')),
      injectOutput: expectDenial('29', 'not an IP', 'both ends'),
    },
    {
      name: 'the webhook denies a pool in the wrong namespace',
      inject: (admin) => admin.apply({ ...buildPool('lost', formatLanRange(20, 29)), metadata: { name: 'lost' } }),
      injectOutput: expectDenial('metallb-system', 'wrongNamespace'),
    },
    {
      name: 'kubectl apply warns about a BGPPeer whose Secret is missing',
      inject: (admin) => admin.apply(buildPeer('locked', 9, { passwordSecret: { name: 'bgp' } })),
      injectOutput: expectWarning('Secret bgp', 'Create', 'unknownSecret'),
      finding: { code: 'unknownSecret', concerns: ['BGPPeer locked'] },
    },
    {
      name: 'helm install warns about a misspelled chart value',
      inject: (admin) =>
        admin.mustRun(
          'helm install m deploy/helm/metallb --dry-run=client --set speaker.loglevel=debug | sed 1,/^NOTES/d',
        ),
      injectOutput: { contains: [mention('speaker.loglevel has no', 'no such value')] },
    },
    {
      name: 'kubectl apply warns about a misspelled annotation prefix',
      inject: (admin) => admin.apply(buildService('prefix', { 'metalb.io/address-pool': 'lan' })),
      injectOutput: expectWarning(`you mean ${POOL_ANNOTATION}`),
      ...expectServiceFinding(
        'prefix',
        'unknownAnnotation',
        mention('annotation "metalb.io/address-pool"', 'you mean'),
      ),
      printsFix: true,
    },
    {
      name: 'kubectl apply warns about a label used instead of an annotation',
      inject: (admin) => admin.apply(buildService('label', {}, {}, { labels: { [POOL_ANNOTATION]: 'lan' } })),
      injectOutput: expectWarning('you mean', `annotation ${POOL_ANNOTATION}`),
      ...expectServiceFinding('label', 'unknownAnnotation', mention(`label "${POOL_ANNOTATION}"`, 'no effect')),
      printsFix: true,
    },
    {
      name: 'kubectl apply warns when a pool shrinks below the addresses in use',
      prepare: (admin) => applyPoolWithServices(admin, 'small', formatLanRange(30, 33), 2),
      inject: (admin) => admin.apply(buildPool('small', formatLanRange(30, 30))),
      injectOutput: expectWarning('1 Service loses', 'address', 'IPAddressPool small', 'default/small', 'Keep'),
      finding: { code: 'poolExhausted', contains: [mention('small is full')] },
    },
    createRenamedPoolScenario(),
  ],
}

const UNKNOWN_POOL = mention('unknown pool lam', 'you mean lan')
const OUTSIDE_POOLS = mention('pool contains 192.168.2.240', 'Request an address')
/** The keys differ only in their case, which `mention` would ignore. */
const DIFFERENT_KEYS = /default\/first-port.* 192\.168\.1\.245 .*"dns".*"DNS"/
const OTHER_NAMESPACE = mention('192.168.1.246 belongs', 'another namespace')

export const NO_ADDRESS_ROUND: ScenarioRound = {
  name: 'Services without an address',
  scenarios: [
    {
      name: 'kubectl describe reports a misspelled pool name',
      inject: (admin) => admin.apply(buildService('typo', { [POOL_ANNOTATION]: 'lam' })),
      finding: { code: 'unknownPool', concerns: ['Service default/typo'], contains: [UNKNOWN_POOL] },
      commands: [expectDescribe('typo', UNKNOWN_POOL), expectExplain('service typo', UNKNOWN_POOL)],
      printsFix: true,
    },
    {
      name: 'kubectl describe reports a requested address outside all pools',
      inject: (admin) => admin.apply(buildService('outside', { [IPS_ANNOTATION]: '192.168.2.240' })),
      finding: { code: 'addressInNoPool', concerns: ['Service default/outside'], contains: [OUTSIDE_POOLS] },
      commands: [expectDescribe('outside', OUTSIDE_POOLS), expectExplain('service outside', OUTSIDE_POOLS)],
      printsFix: true,
    },
    {
      name: 'status reports an exhausted pool',
      prepare: (admin) => applyPoolWithServices(admin, 'tiny', formatLanRange(50, 50)),
      inject: (admin) => admin.apply(buildService('late', { [POOL_ANNOTATION]: 'tiny' })),
      ...expectServiceFinding('late', 'poolExhausted', mention('tiny is full', 'Add addresses')),
      printsFix: true,
    },
    {
      name: 'kubectl describe reports two different sharing keys for one address',
      async prepare(admin) {
        const annotations = { [IPS_ANNOTATION]: '192.168.1.245', [SHARING_KEY_ANNOTATION]: 'dns' }
        await admin.apply(buildService('first-port', annotations))
        await admin.waitForAddresses('first-port')
      },
      inject(admin) {
        const annotations = { [IPS_ANNOTATION]: '192.168.1.245', [SHARING_KEY_ANNOTATION]: 'DNS' }
        return admin.apply(buildService('second-port', annotations, { ports: [{ port: 81, targetPort: 8080 }] }))
      },
      finding: { code: 'sharingKeyMismatch', concerns: ['Service default/second-port'], contains: [DIFFERENT_KEYS] },
      commands: [
        expectDescribe('second-port', DIFFERENT_KEYS, mention('keys equal')),
        expectExplain('service second-port', DIFFERENT_KEYS),
      ],
      printsFix: true,
    },
    {
      name: 'kubectl describe reports an address that a Service in another namespace still holds',
      async prepare(admin) {
        await admin.mustRun('kubectl create namespace shop')
        await admin.apply(buildService('old', { [IPS_ANNOTATION]: '192.168.1.246' }, {}, { namespace: 'shop' }))
        await admin.waitForAddresses('old')
      },
      inject: (admin) => admin.apply(buildService('moved', { [IPS_ANNOTATION]: '192.168.1.246' })),
      finding: { code: 'addressInUse', concerns: ['Service default/moved'], contains: [OTHER_NAMESPACE] },
      commands: [expectDescribe('moved', OTHER_NAMESPACE), expectExplain('service moved', OTHER_NAMESPACE)],
      printsFix: true,
    },
  ],
}

const SOURCE_RANGES = mention('only clients', '10.0.0.0/8', 'loadBalancerSourceRanges')
const NO_MATCHING_POD = mention('No Pod', 'namespace default', 'app=wbe', 'spec.selector')
const UNADVERTISED = mention('advertises pool unadvertised', 'Add an L2Advertisement')

export const BACKEND_ROUND: ScenarioRound = {
  name: 'mistakes in Service backends',
  scenarios: [
    {
      // The ranges may be intended, so they get a remark instead of a finding.
      name: 'status reports loadBalancerSourceRanges that exclude the client',
      inject: (admin) => admin.apply(buildService('closed', {}, { loadBalancerSourceRanges: ['10.0.0.0/8'] })),
      service: 'closed',
      commands: [
        { line: STATUS_COMMAND, contains: [SOURCE_RANGES], isTimed: true },
        { line: DOCTOR_COMMAND, contains: [SOURCE_RANGES] },
        { line: 'kubectl metallb explain svc closed', contains: [SOURCE_RANGES] },
      ],
    },
    {
      name: 'status reports a targetPort on which no Pod listens',
      inject: (admin) => admin.apply(buildService('wrong-port', {}, { ports: [{ port: 80, targetPort: 80 }] })),
      ...expectServiceFinding(
        'wrong-port',
        'targetPortClosed',
        mention('No Pod answers', 'port 80', 'port 8080', 'targetPort', '127.0.0.1'),
      ),
    },
    {
      name: 'status reports a Local Service whose only Pod is pinned to a cordoned node',
      async inject(admin) {
        await admin.mustRun('kubectl cordon node-2')
        await admin.apply(
          buildPod('alone', WEB_IMAGE, { nodeSelector: { 'kubernetes.io/hostname': 'node-2' } }),
          buildService('alone', {}, { selector: { app: 'alone' }, externalTrafficPolicy: 'Local' }),
        )
      },
      ...expectServiceFinding(
        'alone',
        'noEndpoints',
        mention('Pod alone', 'Pending', 'node-2 is cordoned', 'kubectl uncordon node-2'),
      ),
      printsFix: true,
      async repair(admin) {
        await admin.cleanUp()
        await admin.mustRun('kubectl uncordon node-2')
      },
    },
    {
      name: 'status reports a misspelled Service selector',
      inject: (admin) => admin.apply(buildService('nobody', {}, { selector: { app: 'wbe' } })),
      finding: { code: 'noEndpoints', concerns: ['Service default/nobody'], contains: [NO_MATCHING_POD] },
      commands: [expectExplain('service nobody', NO_MATCHING_POD), expectWarningEvent('nobody', /spec\.selector/)],
    },
    {
      name: 'kubectl delete warns when a Service loses its last advertisement',
      prepare: (admin) => applyPoolWithServices(admin, 'unadvertised', formatLanRange(60, 61)),
      inject: (admin) => admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete l2advertisement unadvertised`),
      injectOutput: expectWarning(
        '1 Service loses',
        'last advertisement',
        'L2Advertisement unadvertised',
        'default/unadvertised-1',
        'Create',
      ),
      finding: { code: 'unadvertisedPool', contains: [UNADVERTISED] },
      commands: [expectExplain('service unadvertised-1', UNADVERTISED)],
      printsFix: true,
    },
  ],
}
