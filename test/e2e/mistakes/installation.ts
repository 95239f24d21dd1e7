// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which a part of the installation is missing or misconfigured. */
import assert from 'node:assert/strict'
import { waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { applyLanPool, KUBECTL_METALLB_SYSTEM, STATUS_COMMAND } from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import { waitForCommand } from './run-round.ts'
import { buildL2Service, expectExplain, type ScenarioRound, startWebPod } from './scenario.ts'

const RENDER_SPEAKER =
  'helm template metallb deploy/helm/metallb -n metallb-system -f deploy/manifests/values.yaml ' +
  '--show-only templates/speaker.yaml'
const SIDECAR = JSON.stringify({ name: 'sidecar', image: 'localhost/missing:1' })
const LIST_SPEAKERS = `${KUBECTL_METALLB_SYSTEM} get pods -l component=speaker -o wide`
/** Matches the line of a speaker Pod whose sidecar does not run, and captures its node. */
const INCOMPLETE_POD = / [01]\/2 .*? (node-\d) /

export const MISSING_IMAGE_ROUND: ScenarioRound = {
  name: 'a missing image of a sidecar',
  scenarios: [
    {
      name: 'status names the container whose image is missing while the speaker beside it runs',
      // The rollout stops at the first node.
      inject: (admin) =>
        admin.mustRun(`${RENDER_SPEAKER} --set-json 'speaker.extraContainers=[${SIDECAR}]' | kubectl apply -f -`),
      finding: {
        code: 'containerFailing',
        contains: [/container sidecar/, /ImagePullBackOff|ErrImagePull/, /load/],
      },
      async verify(admin) {
        const [, node] = INCOMPLETE_POD.exec(await admin.mustRun(LIST_SPEAKERS)) ?? []
        assert.ok(node, 'no speaker Pod has two containers')
        const contains = [/container sidecar/, new RegExp(node)]
        const lacks = /no speaker Pod on|speaker is not running|has no running speaker/i
        for (const line of [STATUS_COMMAND, `kubectl metallb explain node ${node}`]) {
          await waitForCommand(admin, { line, status: 1, contains, lacks }, 0)
        }
        await waitForCommand(
          admin,
          { line: 'kubectl metallb explain service web', contains: [/announced by/], lacks },
          0,
        )
      },
      async repair(admin) {
        await admin.mustRun('kubectl apply -k deploy/manifests')
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} rollout status daemonset/speaker --timeout=60s`)
      },
    },
  ],
}

const TOLERATION = /add \{key: dedicated, operator: Exists\} to the Helm value speaker\.tolerations/

export const TAINT_ROUND: ScenarioRound = {
  name: 'a taint that the speakers do not tolerate',
  scenarios: [
    {
      name: 'explain advises a toleration, and not another traffic policy, if the only Pod is on a tainted node',
      async prepare(admin) {
        await startWebPod(admin, 'tainted', 'node-1')
        const service = { selector: { app: 'tainted' }, externalTrafficPolicy: 'Local' }
        await admin.apply(...buildL2Service('tainted', '192.168.1.174/32', { service }))
        await admin.waitForClient('192.168.1.174', 'succeeds')
      },
      async inject(admin) {
        await admin.mustRun('kubectl taint node node-1 dedicated=ingress:NoSchedule')
        await admin.mustRun(
          `${KUBECTL_METALLB_SYSTEM} delete pod -l component=speaker --field-selector spec.nodeName=node-1`,
        )
      },
      finding: { code: 'speakerMissing', contains: [/default\/tainted"/, TOLERATION] },
      commands: [{ ...expectExplain('service tainted', TOLERATION), lacks: /SUGGESTED FIX/ }],
      repair: (admin) => admin.mustRun('kubectl taint node node-1 dedicated-'),
    },
  ],
}

/** Renders both workloads with the value `loadBalancerClass`, and waits until all their Pods are replaced. */
async function setLoadBalancerClass(admin: AdminShellFixture, name: string): Promise<void> {
  await admin.mustRun(
    `${RENDER_SPEAKER} --show-only templates/controller.yaml --set loadBalancerClass=${name} | kubectl apply -f -`,
  )
  for (const workload of ['deployment/controller', 'daemonset/speaker']) {
    await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} rollout status ${workload}`)
  }
}

const UNDO_CLASS = /Undo the change of the Helm value loadBalancerClass/

export const CLASS_ROUND: ScenarioRound = {
  name: 'a loadBalancerClass that is set later',
  scenarios: [
    {
      name: 'status reports an error, and advises undoing the value, if existing Services are no longer handled',
      prepare: (admin) => admin.waitForAddresses('web'),
      inject: (admin) => setLoadBalancerClass(admin, 'example.com/lan'),
      finding: { code: 'otherClass', contains: [/default\/web"/, /"severity":"error"/, UNDO_CLASS] },
      // The ABOUT section quotes docs/reference/errors.md, which lists every cause.
      commands: [{ ...expectExplain('service web', UNDO_CLASS), lacks: /(?<!ABOUT .*)announceClasses/ }],
      repair: (admin) => setLoadBalancerClass(admin, ''),
    },
  ],
}

const NAMES_CRD = [/ipaddresspools/, /crdMissing/]
/** What the commands must not state about a cluster that they could not read. */
const EMPTY_CLUSTER = /none that this load balancer handles|0 of 0 can announce|create an IPAddressPool/

export const MISSING_CRD_ROUND: ScenarioRound = {
  name: 'a deleted CRD',
  scenarios: [
    {
      name: 'status reports a deleted CRD before and after all Pods are restarted',
      inject: (admin) => admin.mustRun('kubectl delete crd ipaddresspools.metallb.io'),
      finding: { code: 'crdMissing', contains: [/ipaddresspools/, /Do not restart any Pod/] },
      commands: [
        { line: `${KUBECTL_METALLB_SYSTEM} get configurationstate controller -o yaml`, contains: [/ipaddresspools/] },
      ],
      async verify(admin) {
        const [ip = ''] = await admin.waitForAddresses('web')
        await admin.waitForClient(ip, 'succeeds')
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete pods --all`)
        await admin.waitForOutput(`${KUBECTL_METALLB_SYSTEM} get pods`, /(Running.*){4}/)
        for (const line of [STATUS_COMMAND, 'kubectl metallb doctor']) {
          await waitForCommand(admin, { line, status: 1, contains: NAMES_CRD, lacks: EMPTY_CLUSTER })
        }
      },
      async repair(admin) {
        await admin.mustRun('kubectl apply -k deploy/manifests')
        await waitForReadyPods(admin.cluster, 'deployments', 'controller', 1)
        await applyLanPool(admin)
        await waitForReadyPods(admin.cluster, 'daemonsets', 'speaker', 3)
      },
    },
  ],
}
