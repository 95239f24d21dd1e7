// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which a part of the installation is missing or misconfigured. */
import assert from 'node:assert/strict'
import { waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { mention } from '../../framework/mention.ts'
import { applyLanPool, DOCTOR_COMMAND, KUBECTL_METALLB_SYSTEM, STATUS_COMMAND } from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import { waitForCommand } from './run-round.ts'
import {
  ALL_CAN_ANNOUNCE,
  buildL2Service,
  deleteSpeakerPod,
  expectExplain,
  expectNoSuggestedFix,
  type ScenarioRound,
  startWebPod,
} from './scenario.ts'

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
        contains: [mention('container sidecar'), /ImagePullBackOff|ErrImagePull/, mention('load')],
      },
      async verify(admin) {
        const [, node] = INCOMPLETE_POD.exec(await admin.mustRun(LIST_SPEAKERS)) ?? []
        assert.ok(node, 'no speaker Pod has two containers')

        const contains = [mention('container sidecar'), mention(node)]
        const lacks = /speakerMissing/
        for (const line of [STATUS_COMMAND, `kubectl metallb explain node ${node}`]) {
          await waitForCommand(admin, { line, status: 1, contains, lacks }, 0)
        }

        // The speaker beside the sidecar must count as running.
        await waitForCommand(admin, { line: STATUS_COMMAND, contains: [ALL_CAN_ANNOUNCE] }, 0)
        const line = 'kubectl metallb explain service web'
        await waitForCommand(admin, { line, contains: [mention('announced by')], lacks }, 0)
      },
      async repair(admin) {
        await admin.mustRun('kubectl apply -k deploy/manifests')
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} rollout status daemonset/speaker --timeout=60s`)
      },
    },
  ],
}

const TOLERATION = /add \{key: dedicated, operator: Exists\}.*speaker\.tolerations/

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
        await deleteSpeakerPod(admin, 'node-1')
      },
      finding: { code: 'speakerMissing', concerns: ['Service default/tainted'], contains: [TOLERATION] },
      commands: [expectExplain('service tainted', TOLERATION), expectNoSuggestedFix('tainted')],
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

const UNDO_CLASS = mention('Undo the change', 'value loadBalancerClass')

export const CLASS_ROUND: ScenarioRound = {
  name: 'a loadBalancerClass that is set later',
  scenarios: [
    {
      name: 'status reports an error, and advises undoing the value, if existing Services are no longer handled',
      prepare: (admin) => admin.waitForAddresses('web'),
      inject: (admin) => setLoadBalancerClass(admin, 'example.com/lan'),
      finding: { code: 'otherClass', severity: 'error', concerns: ['Service default/web'], contains: [UNDO_CLASS] },
      // The ABOUT section quotes docs/reference/errors.md, which lists every cause.
      commands: [{ ...expectExplain('service web', UNDO_CLASS), lacks: /(?<!ABOUT .*)announceClasses/ }],
      repair: (admin) => setLoadBalancerClass(admin, ''),
    },
  ],
}

const NAMES_CRD = [/ipaddresspools/, /crdMissing/]
/** `status` must not present a cluster that it could not read as empty. These are the summaries that it may show. */
const UNREAD_CLUSTER = [/SERVICES (unknown|[1-9])/i, /NODES (unknown|\d of 3)/i, /POOLS (unknown|none in use|lan )/i]

export const MISSING_CRD_ROUND: ScenarioRound = {
  name: 'a deleted CRD',
  scenarios: [
    {
      name: 'status reports a deleted CRD before and after all Pods are restarted',
      inject: (admin) => admin.mustRun('kubectl delete crd ipaddresspools.metallb.io'),
      finding: { code: 'crdMissing', contains: [/ipaddresspools/, mention('Do not restart', 'any Pod')] },
      commands: [
        { line: `${KUBECTL_METALLB_SYSTEM} get configurationstate controller -o yaml`, contains: [/ipaddresspools/] },
      ],
      async verify(admin) {
        const [ip = ''] = await admin.waitForAddresses('web')
        await admin.waitForClient(ip, 'succeeds')

        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete pods --all`)
        await admin.waitForOutput(`${KUBECTL_METALLB_SYSTEM} get pods`, /(Running.*){4}/)

        await waitForCommand(admin, { line: STATUS_COMMAND, status: 1, contains: [...NAMES_CRD, ...UNREAD_CLUSTER] })
        await waitForCommand(admin, { line: DOCTOR_COMMAND, status: 1, contains: NAMES_CRD })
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
