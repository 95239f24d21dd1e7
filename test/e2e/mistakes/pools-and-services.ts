// SPDX-License-Identifier: Apache-2.0
/** Operator mistakes in pools, advertisements and Services, with the diagnostics that each must produce. */
import assert from 'node:assert/strict'
import { WEB_IMAGE } from '../../framework/cluster/images.ts'
import {
  applyPoolWithServices,
  buildL2Advertisement,
  buildPeer,
  buildPod,
  buildPool,
  buildService,
  createCleanup,
  formatLanRange,
  IPS_ANNOTATION,
  KUBECTL_METALLB_SYSTEM,
  type MistakeRounds,
  POOL_ANNOTATION,
  SHARING_KEY_ANNOTATION,
  STATUS_COMMAND,
} from './builders.ts'

const RENAMED = [1, 2, 3, 4, 5].map((number) => `named-${number}`)
/** State that one step of a mistake saves for a later step. */
const saved: { addresses: readonly string[] } = { addresses: [] }

export const CONFIGURATION_MISTAKES: MistakeRounds = {
  'mistakes in the first pool': [
    {
      name: 'kubectl apply warns about a pool that covers the whole subnet',
      async inject(admin) {
        // This is the gateway's address.
        await admin.waitForOutput(`${KUBECTL_METALLB_SYSTEM} get configurationstates -o json`, /"192\.168\.1\.10"/)
        return await admin.apply(buildPool('lan', '192.168.1.0/24', true))
      },
      expectedOutput:
        /Warning: .*192\.168\.1\.10 is a gateway .* Write 192\.168\.1\.1-192\.168\.1\.9, 192\.168\.1\.14-192\.168\.1\.254 instead/,
      expectedFinding: /Write 192\.168\.1\.1-192\.168\.1\.9/,
      printsFix: true,
      async verify(admin) {
        assert.deepEqual(await admin.waitForAddresses('web'), ['192.168.1.1'])
        await admin.apply(buildL2Advertisement('lan'))
      },
      async fix(admin) {
        await admin.apply(buildPool('lan', formatLanRange(220, 250), true), buildL2Advertisement('lan'))
        // Shortly after the first pool has arrived, the controller waits 10 s before it releases an address.
        await admin.waitForOutput('kubectl get service web', / 192\.168\.1\.220 /)
        await admin.waitForOutput(STATUS_COMMAND, /SERVICES 1 Announced/)
        assert.match(await admin.mustRun('kubectl metallb explain pool lan'), /next free .*192\.168\.1\.221/)
      },
    },
  ],
  'mistakes that are reported when an object is applied': [
    {
      name: 'kubectl apply warns about a pool inside the Pod network',
      async inject(admin) {
        // kubeadm sets this field.
        await admin.mustRun(`kubectl patch node node-1 -p '{"spec": {"podCIDR": "10.244.1.0/24"}}'`)
        return await admin.apply(buildPool('pods', '10.244.1.0/28'))
      },
      expectedOutput: /Warning: .*Pod network 10\.244\.1\.0\/24/,
      expectedFinding: /Pod network 10\.244\.1\.0\/24/,
      fix: createCleanup('', 'ipaddresspool/pods'),
    },
    {
      name: 'kubectl apply warns about a pool inside the Service network',
      inject: (admin) => admin.apply(buildPool('inner', '10.96.0.64/28')),
      expectedOutput: /Warning: .*Service network 10\.96\./,
      expectedFinding: /Service network 10\.96\./,
      fix: createCleanup('', 'ipaddresspool/inner'),
    },
    {
      name: 'the webhook denies overlapping pools',
      inject: (admin) => admin.apply(buildPool('second', formatLanRange(250, 252))),
      expectedOutput: /denied .*overlaps .*lan.*\(poolOverlap\)/,
    },
    {
      name: 'the webhook denies a range that ends with a bare number',
      inject: (admin) => admin.apply(buildPool('short', '192.168.1.20-29')),
      expectedOutput: /denied .*"29" .* is not an IP address\. Write both ends in full/,
    },
    {
      name: 'the webhook denies a pool in the wrong namespace',
      inject: (admin) => admin.apply({ ...buildPool('lost', formatLanRange(20, 29)), metadata: { name: 'lost' } }),
      expectedOutput: /denied .*metallb-system.*\(wrongNamespace\)/,
    },
    {
      name: 'kubectl apply warns about a BGPPeer whose Secret is missing',
      inject: (admin) => admin.apply(buildPeer('locked', 9, { passwordSecret: { name: 'bgp' } })),
      expectedOutput: /Warning: .*Secret.*bgp.*Create.*\(unknownSecret\)/,
      expectedFinding: /unknownSecret/,
      fix: createCleanup('', 'bgppeer/locked'),
    },
    {
      name: 'helm install warns about a misspelled chart value',
      inject: (admin) =>
        admin.mustRun(
          'helm install m deploy/helm/metallb --dry-run=client --set speaker.loglevel=debug | sed 1,/^NOTES/d',
        ),
      expectedOutput: /speaker\.loglevel has no effect: the chart has no such value/,
    },
    {
      name: 'kubectl apply warns about a misspelled annotation prefix',
      inject: (admin) => admin.apply(buildService('prefix', { 'metalb.io/address-pool': 'lan' })),
      expectedOutput: /Warning: .*Did you mean metallb\.io\/address-pool\?/,
      expectedFinding: /annotation "metalb\.io\/address-pool" is unknown.*Did you mean/s,
      service: 'prefix',
      printsFix: true,
      fix: createCleanup('prefix'),
    },
    {
      name: 'kubectl apply warns about a label used instead of an annotation',
      inject: (admin) => admin.apply(buildService('label', {}, {}, { labels: { [POOL_ANNOTATION]: 'lan' } })),
      expectedOutput: /Warning: .*Did you mean the annotation metallb\.io\/address-pool\?/,
      expectedFinding: /The label "metallb\.io\/address-pool" has no effect/,
      service: 'label',
      printsFix: true,
      fix: createCleanup('label'),
    },
    {
      name: 'kubectl apply warns when a pool shrinks below the addresses in use',
      inject: (admin) =>
        applyPoolWithServices(admin, 'small', formatLanRange(30, 33), 2).then(() =>
          admin.apply(buildPool('small', formatLanRange(30, 30))),
        ),
      expectedOutput:
        /Warning: 1 Service loses its address with this change of IPAddressPool small: default\/small-\d\. Keep/,
      expectedFinding: /Pool small is full/,
      fix: createCleanup('small-1 small-2', 'l2advertisement/small ipaddresspool/small'),
    },
    {
      name: 'renaming a pool warns about lost addresses, and the Services get the same addresses back',
      async inject(admin) {
        await admin.apply(
          buildPool('named', formatLanRange(40, 49)),
          buildL2Advertisement('named', { ipAddressPools: ['named', 'renamed'] }),
        )
        await admin.apply(...RENAMED.map((name) => buildService(name, { [POOL_ANNOTATION]: 'named' })))
        saved.addresses = await admin.waitForAddresses(...RENAMED)
        return await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete ipaddresspool named`)
      },
      expectedOutput: /Warning: 5 Services lose their addresses with the deletion of IPAddressPool named/,
      async verify(admin) {
        await admin.waitForOutput(`kubectl get service ${RENAMED.join(' ')}`, /(<pending>.*){5}/)
        await admin.mustRun(`kubectl annotate --overwrite service ${RENAMED.join(' ')} ${POOL_ANNOTATION}=renamed`)
        // The first free addresses of the new pool differ from the old ones.
        await admin.apply(buildPool('renamed', formatLanRange(35, 49)))
        assert.deepEqual(await admin.waitForAddresses(...RENAMED), saved.addresses)
      },
      fix: createCleanup(RENAMED.join(' '), 'l2advertisement/named ipaddresspool/renamed'),
    },
  ],
  'Services without an address': [
    {
      name: 'kubectl describe reports a misspelled pool name',
      inject: (admin) => admin.apply(buildService('typo', { [POOL_ANNOTATION]: 'lam' })),
      diagnoseCommand: 'kubectl describe service typo',
      expectedOutput: /unknown pool "lam"\..*Did you mean lan\?/,
      expectedFinding: /unknown pool "lam"/,
      service: 'typo',
      printsFix: true,
      fix: createCleanup('typo'),
    },
    {
      name: 'kubectl describe reports a requested address outside all pools',
      inject: (admin) => admin.apply(buildService('outside', { [IPS_ANNOTATION]: '192.168.2.240' })),
      diagnoseCommand: 'kubectl describe service outside',
      expectedOutput: /no pool contains 192\.168\.2\.240\..* Request an address from a pool/,
      expectedFinding: /no pool contains 192\.168\.2\.240/,
      service: 'outside',
      printsFix: true,
      fix: createCleanup('outside'),
    },
    {
      name: 'status reports an exhausted pool',
      inject: (admin) =>
        applyPoolWithServices(admin, 'tiny', formatLanRange(50, 50)).then(() =>
          admin.apply(buildService('late', { [POOL_ANNOTATION]: 'tiny' })),
        ),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /Pool tiny is full.*Add addresses/,
      service: 'late',
      printsFix: true,
      fix: createCleanup('late tiny-1', 'l2advertisement/tiny ipaddresspool/tiny'),
    },
    {
      name: 'kubectl describe reports two different sharing keys for one address',
      async inject(admin) {
        await admin.apply(
          buildService('first-port', { [IPS_ANNOTATION]: '192.168.1.245', [SHARING_KEY_ANNOTATION]: 'dns' }),
        )
        await admin.waitForAddresses('first-port')
        const ports = [{ port: 81, targetPort: 8080 }]
        await admin.apply(
          buildService(
            'second-port',
            { [IPS_ANNOTATION]: '192.168.1.245', [SHARING_KEY_ANNOTATION]: 'DNS' },
            { ports },
          ),
        )
      },
      diagnoseCommand: 'kubectl describe service second-port',
      expectedOutput:
        /default\/first-port\..* 192\.168\.1\.245 is shared under the key "dns", not "DNS"\. Make the keys equal/,
      expectedFinding: /under the key "dns"/,
      service: 'second-port',
      printsFix: true,
      fix: createCleanup('second-port first-port'),
    },
    {
      name: 'kubectl describe reports an address that a Service in another namespace still holds',
      async inject(admin) {
        await admin.mustRun('kubectl create namespace shop')
        await admin.apply(buildService('old', { [IPS_ANNOTATION]: '192.168.1.246' }, {}, { namespace: 'shop' }))
        await admin.waitForAddresses('old')
        await admin.apply(buildService('moved', { [IPS_ANNOTATION]: '192.168.1.246' }))
      },
      diagnoseCommand: 'kubectl describe service moved',
      expectedOutput: /192\.168\.1\.246 belongs to a Service of another namespace/,
      expectedFinding: /192\.168\.1\.246 belongs to a Service of another namespace/,
      service: 'moved',
      printsFix: true,
      fix: (admin) => admin.run('kubectl delete service moved; kubectl delete service old -n shop'),
    },
  ],
  'mistakes in Service backends': [
    {
      name: 'status reports loadBalancerSourceRanges that exclude the client',
      inject: (admin) => admin.apply(buildService('closed', {}, { loadBalancerSourceRanges: ['10.0.0.0/8'] })),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /only clients from 10\.0\.0\.0\/8 can connect.*loadBalancerSourceRanges/i,
      service: 'closed',
      fix: createCleanup('closed'),
    },
    {
      name: 'status reports a targetPort on which no Pod listens',
      inject: (admin) => admin.apply(buildService('wrong-port', {}, { ports: [{ port: 80, targetPort: 80 }] })),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput:
        /No Pod answers on port 80, but one answers on port 8080\..*Check the Service's targetPort.*127\.0\.0\.1/,
      service: 'wrong-port',
      fix: createCleanup('wrong-port'),
    },
    {
      name: 'status reports a Local Service whose only Pod is pinned to a cordoned node',
      async inject(admin) {
        await admin.mustRun('kubectl cordon node-2')
        const pinnedPod = buildPod('alone', WEB_IMAGE, { nodeSelector: { 'kubernetes.io/hostname': 'node-2' } })
        await admin.apply(
          pinnedPod,
          buildService('alone', {}, { selector: { app: 'alone' }, externalTrafficPolicy: 'Local' }),
        )
      },
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /Pod alone is Pending, because node-2 is cordoned.*kubectl uncordon node-2/,
      service: 'alone',
      printsFix: true,
      fix: (admin) => admin.run('kubectl delete service/alone pod/alone; kubectl uncordon node-2'),
    },
    {
      name: 'status reports a misspelled Service selector',
      inject: (admin) => admin.apply(buildService('nobody', {}, { selector: { app: 'wbe' } })),
      diagnoseCommand: STATUS_COMMAND,
      expectedOutput: /No Pod in namespace default has the labels app=wbe\. .*spec\.selector/,
      service: 'nobody',
      fix: createCleanup('nobody'),
    },
    {
      name: 'kubectl delete warns when a Service loses its last advertisement',
      inject: (admin) =>
        applyPoolWithServices(admin, 'unadvertised', formatLanRange(60, 61)).then(() =>
          admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete l2advertisement unadvertised`),
        ),
      expectedOutput:
        /Warning: 1 Service loses its last advertisement with the deletion of L2Advertisement unadvertised: default\/unadvertised-1\. Create/,
      expectedFinding: /Nothing advertises pool unadvertised.*Add an L2Advertisement/s,
      service: 'unadvertised-1',
      printsFix: true,
      fix: createCleanup('unadvertised-1', 'l2advertisement/unadvertised ipaddresspool/unadvertised'),
    },
  ],
}
