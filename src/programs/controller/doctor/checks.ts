// SPDX-License-Identifier: Apache-2.0
/** Everything that `metallb doctor` checks, in its order. Each check is a function of one snapshot. */
import { conditionOf, type KubeObject } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { EXCLUDE_LABEL } from '../../../model/node.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../../../model/resources.generated.ts'
import { isIntended, type Unannounced } from '../../../plan/unannounced.ts'
import { type Finding, splitSentence } from '../../daemon/finding.ts'
import { CONDITION_PREFIX, NODE_CODES, type NodeCode, TORN_CODES } from '../../daemon/node-codes.ts'
import { sentenceOf } from '../../daemon/problem-log.ts'
import { advertisementWarnings } from '../../warnings/advertisements.ts'
import { withoutTaken } from '../../warnings/overlaps.ts'
import { poolWarnings } from '../../warnings/pools.ts'
import { selectorWarnings } from '../../warnings/selectors.ts'
import { type CheckRule, metallbObjects, type Subject } from '../../warnings/subject.ts'
import type { Condition, Holding } from '../holding.ts'
import { quoted } from '../questions/edit.ts'
import { looksIn } from '../questions/looks.ts'
import { OTHER_LOAD_BALANCER } from '../rivals.ts'
import type { DOCTOR_CODES } from './codes.ts'
import { strictArpFlaw } from './kube-proxy.ts'

/** Something that was read for this snapshot. Throws the Fault of the request if it could not be read. */
export type Lookup<T> = () => T

/** The state of the cluster that all checks look at. */
export type Snapshot = Readonly<{
  nowMs: number
  namespace: string
  /** Problems of the objects that make up the configuration. */
  problems: readonly Problem[]
  /** The same objects, for the warnings. */
  subject: Subject
  /** What each Service of type LoadBalancer holds, by its key. */
  services: readonly (readonly [key: string, held: Holding])[]
  /** Of the Services that have a taken address. */
  takenFlaws: readonly Symptom[]
  /** Why no speaker can be created; null if one exists. */
  barred: Lookup<Unannounced | null>
  /** The ConfigurationStates. */
  states: Lookup<readonly unknown[]>
  /** The configuration of kube-proxy; '' if it is not in the cluster. */
  kubeProxy: Lookup<string>
  /** Sentences about kinds that earlier installations have left. */
  oldKinds: Lookup<readonly string[]>
  /** Why the API server cannot call the webhooks; null if it can. */
  uncalled: Lookup<string | null>
  /** The end of the certificate that the webhooks show; null if there are no webhooks. */
  certificateEndMs: number | null
  /** Secret of this certificate; '' if it is in files that somebody else renews. */
  certificateSecret: string
}>

/** `subject`: the Node or the Service that it is about; '' if the message says it. */
export type Symptom = Finding & Readonly<{ subject: string }>

export type Check = Readonly<{
  group: string
  /** What should be so. */
  title: string
  /** Returns what is not so. Throws a Fault if that is not known. */
  find(snapshot: Snapshot): readonly Symptom[]
}>

const DAY_MS = 86_400_000
/** Our own certificate is renewed 90 days before its end, and those of cert-manager usually 30 days. */
const ENDING_MS = 14 * DAY_MS

export const CHECKS: readonly Check[] = [
  {
    group: 'speakers',
    title: 'Kubernetes creates the speakers',
    find({ barred }) {
      const obstacle = barred()
      return obstacle ? [symptom(obstacle.reason, 'error', obstacle.message)] : []
    },
  },
  onNodes('speakers', 'all speakers reach each other', 'speakerUnreached', ...TORN_CODES),
  onNodes('speakers', 'all speakers watch each other', 'speakerUnwatched'),
  {
    group: 'cluster',
    title: 'only the node that owns an address answers ARP requests for it',
    find({ kubeProxy }) {
      const flaw = strictArpFlaw(kubeProxy())
      return flaw ? [{ ...flaw, code: doctorCode('strictArpOff'), severity: 'error', subject: '' }] : []
    },
  },
  {
    group: 'cluster',
    title: 'no other load balancer writes the same Services',
    find: ({ services }) =>
      services.flatMap(([key, { condition }]) => {
        return condition?.reason === OTHER_LOAD_BALANCER ? [ofService(key, condition)] : []
      }),
  },
  { group: 'cluster', title: 'the API server reaches the webhooks', find: findUncalled },
  { group: 'cluster', title: 'the certificate of the webhooks is valid for a while', find: findEnding },
  {
    group: 'cluster',
    title: 'no kind of an earlier installation is left',
    find: ({ oldKinds }) => oldKinds().map((sentence) => symptom(doctorCode('oldKind'), 'warning', sentence)),
  },
  onNodes('nodes', 'the reverse-path filter lets clients in', 'reversePathFilter'),
  onNodes('nodes', 'nodes in one network have the same MTU', 'mtuDiffers'),
  onNodes('nodes', 'no other program speaks BGP with our routers', 'bgpPortTaken'),
  onNodes('nodes', 'the nodes have the interfaces that advertisements name', 'interfaceMissing'),
  onNodes('nodes', 'the interfaces for Layer 2 have a carrier', 'noCarrier'),
  {
    group: 'configuration',
    title: 'the objects of metallb.io are valid',
    find: ({ problems, ...rest }) => ofProblems(problems, rest),
  },
  byRule('pools have addresses that nobody else uses', poolWarnings),
  onNodes('configuration', 'pools for Layer 2 are in a network of the nodes', 'poolOutsideNetworks'),
  onNodes('configuration', 'pools for BGP are in no network of the nodes', 'poolInsideNetwork'),
  byRule('advertisements have pools and peers', advertisementWarnings),
  byRule('selectors match the Nodes that they are meant for', selectorWarnings),
  {
    group: 'services',
    title: 'all Services have an address',
    find: ({ services }) =>
      services.flatMap(([key, { condition }]) => {
        const isRefused = condition?.status === 'False' && condition.reason !== OTHER_LOAD_BALANCER
        return isRefused ? [ofService(key, condition)] : []
      }),
  },
  {
    group: 'services',
    title: 'no Service has the address of a node or a gateway',
    find: ({ takenFlaws }) => takenFlaws,
  },
  {
    group: 'services',
    title: 'all addresses are announced',
    find: ({ services }) =>
      services.flatMap(([key, { announced }]) => {
        const isSilent = announced?.status === 'False' && !isIntended(announced.reason)
        return isSilent ? [ofService(key, announced)] : []
      }),
  },
  { group: 'services', title: 'no speaker hears wrong answers when it asks for an address', find: findWrongAnswers },
  onNodes('services', 'no router answers for our addresses by proxy ARP', 'proxyArp'),
]

function doctorCode(code: (typeof DOCTOR_CODES)[number]): string {
  return code
}

function symptom(code: string, severity: Finding['severity'], sentence: string, subject = ''): Symptom {
  return { subject, code, severity, ...splitSentence(code, sentence) }
}

function ofService(key: string, { reason, message }: Condition): Symptom {
  return symptom(reason, 'error', message, `Service ${key}`)
}

/** What the speakers have found on their nodes. */
function onNodes(group: string, title: string, ...codes: readonly NodeCode[]): Check {
  const find = ({ states }: Snapshot): readonly Symptom[] =>
    states().flatMap((state) => {
      const node = textAt(state, 'metadata', 'name').replace(/^speaker-/, '')
      return codes.flatMap((code) => {
        const condition = conditionOf(state, `${CONDITION_PREFIX}${code}`)
        return condition['status'] === 'True'
          ? [symptom(code, NODE_CODES[code], textAt(condition, 'message'), `Node ${node}`)]
          : []
      })
    })
  return { group, title, find }
}

/** What the speakers have heard for addresses that Services still have. */
function findWrongAnswers({ states, services }: Snapshot): readonly Symptom[] {
  const flaws = new Map([...looksIn(states()).values()].flatMap((report) => [...report.flaws]))
  return services.flatMap(([key, { ips }]) =>
    ips.flatMap((ip) => {
      const flaw = flaws.get(ip)
      return flaw ? [symptom(flaw.code, NODE_CODES[flaw.code], `${ip}: ${flaw.sentence}`, `Service ${key}`)] : []
    }),
  )
}

function byRule(title: string, rule: CheckRule): Check {
  return { group: 'configuration', title, find: (snapshot) => ofProblems([...rule(snapshot.subject)], snapshot) }
}

/** Without those that need no action. */
function ofProblems(problems: readonly Problem[], { subject }: Pick<Snapshot, 'subject'>): readonly Symptom[] {
  return problems
    .filter(({ code }) => code !== 'excludeLabelIgnored')
    .map((problem) => {
      const { code, severity } = problem
      return { subject: '', code, severity, message: sentenceOf(problem), fix: remedyFor(problem, subject) }
    })
}

function findUncalled({ uncalled }: Snapshot): readonly Symptom[] {
  const why = uncalled()
  if (why === null) return []
  const message = `the API server cannot call the webhooks, so it does not refuse mistakes (${why}); let it reach port 9443 of the controllers`
  return [{ subject: '', code: doctorCode('webhookUnreachable'), severity: 'error', message, fix: '' }]
}

function findEnding(snapshot: Snapshot): readonly Symptom[] {
  const { certificateEndMs: endMs, certificateSecret, namespace, nowMs } = snapshot
  if (endMs === null || endMs - nowMs > ENDING_MS) return []
  const day = new Date(endMs).toISOString().slice(0, 10)
  const message = `the certificate of the webhooks ends on ${day} and was not renewed`
  const code = doctorCode('certificateExpires')
  if (certificateSecret === '')
    return [{ subject: '', code, severity: 'error', message: `${message}; renew the files in --cert-dir`, fix: '' }]
  const fix = `kubectl -n ${namespace} delete secret ${certificateSecret}`
  return [{ subject: '', code, severity: 'error', message: `${message}; without its Secret, a new one is made`, fix }]
}

/** Returns a command that mends a problem of the configuration; '' if the message says what to do. */
function remedyFor(problem: Problem, subject: Subject): string {
  switch (problem.code) {
    case 'allNodesExcluded':
      return `kubectl label nodes --all ${EXCLUDE_LABEL}-`
    case 'poolOverlapsNode': {
      const pool = subject.draft.model.pools.find(({ name }) => name === problem.object.name)
      const addresses = pool ? withoutTaken(pool, subject.taken) : []
      return addresses.length === 0 ? '' : patch(problem, { addresses })
    }
    case 'exclusionUndone': {
      const { kind, name } = problem.object
      const object = metallbObjects(subject, kind).find(({ metadata }) => metadata.name === name)
      return object ? patch(problem, { nodeSelectors: joined(selectorsOf(object)) }) : ''
    }
    default:
      return ''
  }
}

function patch({ object: { kind, namespace, name } }: Problem, spec: object): string {
  const place = `-n ${namespace} patch ${kind.toLowerCase()} ${name}`
  return `kubectl ${place} --type merge -p ${quoted(JSON.stringify({ spec }))}`
}

function selectorsOf({ spec }: KubeObject): readonly LabelSelector[] {
  const { nodeSelectors = [] } = (spec ?? {}) as Pick<L2AdvertisementSpec, 'nodeSelectors'>
  return nodeSelectors
}

/** One selector of a list is enough, so each gets the conditions of those that only exclude. */
function joined(selectors: readonly LabelSelector[]): readonly LabelSelector[] {
  const excluding = selectors.filter(excludes)
  const others = selectors.filter((selector) => !excludes(selector))
  const conditions = excluding.flatMap(({ matchExpressions = [] }) => matchExpressions)
  return (others.length === 0 ? [{}] : others).map((selector: LabelSelector) => {
    return { ...selector, matchExpressions: [...(selector.matchExpressions ?? []), ...conditions] }
  })
}

function excludes({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  const isOnly = Object.keys(matchLabels).length === 0 && matchExpressions.length > 0
  return isOnly && matchExpressions.every(({ operator }) => ['NotIn', 'DoesNotExist'].includes(operator))
}
