// SPDX-License-Identifier: Apache-2.0
/** Types and builders for scenarios, which make an operator mistake in a healthy cluster and repair it afterwards. */
import type { Finding } from '../../../src/findings/finding.ts'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { WEB_IMAGE } from '../../framework/cluster/images.ts'
import { mention } from '../../framework/mention.ts'
import {
  buildL2Advertisement,
  buildPeer,
  buildPod,
  buildPool,
  buildService,
  KUBECTL_METALLB_SYSTEM,
  POOL_ANNOTATION,
} from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import type { PrintedFixExpectation } from './printed-fixes.ts'

/** All patterns of `contains` must match a text, and `lacks` must not. */
export type ExpectedText = Readonly<{ contains: readonly RegExp[]; lacks?: RegExp }>

/**
 * One finding of `status` and `doctor`. Their JSON output must have exactly one finding with these fields, whose lists
 * may have further items. The patterns apply to that finding's message and fix, so the findings of concurrent scenarios
 * cannot satisfy them. The text output must have the code and match `contains`.
 *
 * The finding must be an error or an unacknowledged warning, unless the round expects exit status 0.
 */
export type ExpectedFinding = Pick<Finding, 'code'> & Partial<Finding & ExpectedText>

/** A shell command with its expected output and, optionally, its exit status. */
export type ExpectedCommand = ExpectedText &
  Readonly<{
    line: string
    status?: number
    /** Whether the command is polled from the moment of the mistake, and has the same time limit as a finding. */
    isTimed?: true
  }>

type Step = (admin: AdminShellFixture) => Promise<unknown>

/**
 * An operator mistake and its diagnosis. If the scenario has a `finding` or a `service`, the commands that are printed as
 * its fix are applied. `service` defaults to the first one that `commands` explain.
 */
export type MistakeScenario = PrintedFixExpectation &
  Readonly<{
    name: string
    /** Whether `make test-all` runs this scenario if it runs only a sample of the round. `make test-matrix` runs all. */
    isRepresentative?: true
    /** Sets up what works before the mistake. Its duration does not count towards the time limit. */
    prepare?: Step
    /** Makes the mistake, and returns the output of the last command if `injectOutput` is set. */
    inject: Step
    injectOutput?: ExpectedText
    finding?: ExpectedFinding
    /** Further commands to run while the mistake persists. */
    commands?: readonly ExpectedCommand[]
    /** Runs additional assertions while the mistake persists. */
    verify?: Step
    /**
     * Undoes the mistake, also after a partial injection or a printed fix. The scenario's objects then stay until the
     * cluster is healthy. Without this function, deleting them is the repair.
     */
    repair?: Step
  }>

/** Scenarios that run concurrently. Their pools, Services and routers must differ. */
export type ScenarioRound = Readonly<{
  name: string
  /** Exit status of `status` and `doctor` while all scenarios are in effect. The default is 1. */
  exitStatus?: 0
  /** Whether the mistakes stay, so that the cluster does not recover. Such rounds come last. */
  isDestructive?: true
  scenarios: readonly MistakeScenario[]
}>

/** Expects kubectl to print a warning of the webhook with these facts. */
export const expectWarning = (...facts: readonly string[]): ExpectedText => ({
  contains: [mention('Warning', ...facts)],
})

/** Expects kubectl to print a denial of the webhook with these facts. */
export const expectDenial = (...facts: readonly string[]): ExpectedText => ({ contains: [mention('denied', ...facts)] })

/** Expects `kubectl metallb explain SUBJECT` to report a problem, with an output that matches all patterns. */
export function expectExplain(subject: string, ...contains: readonly RegExp[]): ExpectedCommand {
  return { line: `kubectl metallb explain ${subject}`, status: 1, contains }
}

/** Expects a finding about a Service in the namespace `default`, and that `explain` prints it too. */
export function expectServiceFinding(
  service: string,
  code: Finding['code'],
  ...contains: readonly RegExp[]
): Pick<MistakeScenario, 'finding' | 'commands'> {
  return {
    finding: { code, concerns: [`Service default/${service}`], contains },
    commands: [expectExplain(`service ${service}`, ...contains)],
  }
}

/** Expects `explain` to suggest no edit for a Service. */
export function expectNoSuggestedFix(service: string): ExpectedCommand {
  return expectExplain(`service ${service} -o json`, /"remediation": ?null/)
}

/** Expects `kubectl describe service` to match all patterns within the time limit. */
export function expectDescribe(service: string, ...contains: readonly RegExp[]): ExpectedCommand {
  return { line: `kubectl describe service ${service}`, contains, isTimed: true }
}

/** Expects the Warning Events of a Service to match all patterns. */
export function expectWarningEvent(service: string, ...contains: readonly RegExp[]): ExpectedCommand {
  const selector = `involvedObject.kind=Service,involvedObject.name=${service},type=Warning`
  return { line: `kubectl get events --field-selector ${selector}`, contains }
}

/** Builds the `nodeSelectors` field of an advertisement that selects one node. */
export const selectNode = (node: string) => ({ nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostname': node } }] })

/** Builds a pool, its L2Advertisement and a Service that uses them, all with the same name. */
export function buildL2Service(
  name: string,
  range: string,
  { advertisement = {}, service = {} }: Readonly<{ advertisement?: object; service?: object }> = {},
): readonly object[] {
  return [
    buildPool(name, range),
    buildL2Advertisement(name, advertisement),
    buildService(name, { [POOL_ANNOTATION]: name }, service),
  ]
}

/** Returns the address of the Service that `buildBgpService` builds for a router. */
export const formatRoutedIp = (routerNumber: number) => `198.51.100.${routerNumber}`

/** Builds a BGPPeer for a router, and a pool, advertisement and Service that use only this peer, all with the same name. */
export function buildBgpService(name: string, routerNumber: number, peer: object = {}): readonly object[] {
  return [
    buildPeer(name, routerNumber, peer),
    buildPool(name, `${formatRoutedIp(routerNumber)}/32`),
    buildMetallbObject('BGPAdvertisement', name, { ipAddressPools: [name], peers: [name] }),
    buildService(name, { [POOL_ANNOTATION]: name }),
  ]
}

/** Lets the client reach the Service of `buildBgpService` through its router. */
export async function routeClientViaRouter({ cluster }: AdminShellFixture, routerNumber: number): Promise<void> {
  await cluster.client.run(['ip', 'route', 'replace', formatRoutedIp(routerNumber), 'via', `192.168.1.${routerNumber}`])
}

/** Starts a web server with the label `app=NAME` on a node, and returns its address when it is ready. */
export async function startWebPod(admin: AdminShellFixture, name: string, nodeName: string): Promise<string> {
  await admin.apply(buildPod(name, WEB_IMAGE, { nodeName, terminationGracePeriodSeconds: 1 }))
  await admin.mustRun(`kubectl wait --for=condition=Ready pod/${name} --timeout=60s`)
  return (await admin.mustRun(`kubectl get pod ${name} -o 'jsonpath={.status.podIP}'`)).trim()
}

export async function deleteSpeakerPod(admin: AdminShellFixture, node: string): Promise<void> {
  await admin.mustRun(
    `${KUBECTL_METALLB_SYSTEM} delete pod -l component=speaker --field-selector spec.nodeName=${node}`,
  )
}

/** An nftables table, such as `inet example`, that drops the packets which match `rule` at `hook` on some nodes. */
export type DropRule = Readonly<{ nodes: readonly string[]; table: string; hook: string; rule: string }>

export const ALL_NODES = ['node-1', 'node-2', 'node-3']
/** The summary of the nodes in `status` if all speakers run. */
export const ALL_CAN_ANNOUNCE = /3 of 3 can announce/i

export function formatDropRule({ table, hook, rule }: Omit<DropRule, 'nodes'>): string {
  return `table ${table} { chain c { type filter hook ${hook} priority 0; ${rule} drop; }; }`
}

export async function addDropRule(admin: AdminShellFixture, { nodes, ...rule }: DropRule): Promise<void> {
  const text = formatDropRule(rule)
  admin.record(`on ${nodes.join(', ')}: ${text}`)
  await Promise.all(nodes.map((node) => admin.getNode(node).host.run(['nft', '-f', '-'], text)))
}

export async function removeDropRule(
  admin: AdminShellFixture,
  { nodes, table }: Pick<DropRule, 'nodes' | 'table'>,
): Promise<void> {
  await Promise.all(nodes.map((node) => admin.getNode(node).host.run(['nft', `delete table ${table}`])))
}
