// SPDX-License-Identifier: Apache-2.0
/** Collects the objects and notes into which the other load balancers' configuration is translated. */
import { getApiVersion } from '../../../kube/api-versions.ts'
import { compareStrings } from '../../../lib/compare.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { matchesAnySelector, type Selector } from '../../../model/label-selector.ts'
import type { Service } from '../../../model/service/service.ts'
import type { IpFamily } from '../../../net/ip.ts'
import { buildPoolSpec, type PoolDraft } from './pool-draft.ts'
import { type ImportInput, SourceField } from './source-field.ts'
import { type ImportTool, readSourceServices, type SourceService } from './source-services.ts'

/**
 * A note of type `noEquivalent` says that a setting is lost. A note of type `review` says that a setting was translated
 * with a difference or an assumption, or that the user must take a further step.
 */
export type ImportNote = Readonly<{ type: 'noEquivalent' | 'review'; object: string; field: string; message: string }>

export type Manifest = Readonly<{
  apiVersion: string
  kind: string
  metadata: Readonly<{ name: string; namespace: string }>
  spec: object
}>

export type Protocol = 'layer2' | 'bgp'

/** One way in which the old load balancer announces Services. A null protocol is one that has no equivalent. */
export type OldAnnouncement = Readonly<{
  protocol: Protocol | null
  addresses: 'loadBalancer' | 'external'
  nodes: readonly Selector[]
  selects(service: Service): boolean
  /** Returns the interfaces for Layer 2. For BGP, returns the address of each peer, or its interface if unnumbered. */
  listTargets(service: Service, family: IpFamily): readonly string[]
}>

export const ALL_INTERFACES = 'all interfaces'
export const HOSTNAME_LABEL = 'kubernetes.io/hostname'

/** Leaves room for a numeric suffix within the 63 characters of a DNS label. */
const MAX_BASE_NAME_LENGTH = 58
const KIND_ORDER = ['IPAddressPool', 'L2Advertisement', 'BFDProfile', 'BGPPeer', 'BGPAdvertisement']

/** The result of the translation while it is being built. */
export class Translation {
  readonly input: ImportInput
  readonly services: readonly SourceService[]
  readonly nodes: readonly KubeObject[]
  readonly tools = new Set<ImportTool>()
  pools: PoolDraft[] = []
  /** The value of --lb-class, or empty for its default. */
  classes: readonly string[] = []
  readonly oldAnnouncements: OldAnnouncement[] = []
  /** Explanations by Service key, which replace the allocator's if the address changes. */
  readonly changeReasons = new Map<string, string>()
  readonly #notes = new Map<string, ImportNote>()
  readonly #generated = new Map<string, Readonly<{ manifest: Manifest; source: SourceField }>>()

  /** Reads the Services of the input. Throws a usage error for a malformed one. */
  constructor(input: ImportInput) {
    this.input = input
    this.services = readSourceServices(input)
    this.nodes = input.objects.filter(({ kind }) => kind === 'Node')
    for (const { tool } of this.services) {
      if (tool) this.tools.add(tool)
    }
  }

  /** Returns the input objects of the given kinds, sorted by name so that the output does not depend on their order. */
  list(...kinds: readonly string[]): readonly SourceField[] {
    return this.input.objects
      .filter(({ kind }) => kinds.includes(kind))
      .toSorted((a, b) => compareStrings(a.metadata.name, b.metadata.name))
      .map((object) => SourceField.fromObject(object, this.input))
  }

  /** Adds an object and returns its name, which is `wanted` made valid and unique. Undefined fields are omitted. */
  add(kind: string, wanted: string, source: SourceField, spec: object): string {
    // For example, `kube-vip-192.0.2.1` becomes `kube-vip-192-0-2-1`, and a second object gets the suffix `-2`.
    const words = wanted.toLowerCase().match(/[a-z0-9]+/g) ?? []
    const base = words.join('-').slice(0, MAX_BASE_NAME_LENGTH).replace(/-$/, '')

    let name = base
    for (let count = 2; this.#generated.has(`${kind}/${name}`); count++) name = `${base}-${count}`

    const metadata = { name, namespace: this.input.namespace }
    // The round trip through JSON removes the undefined fields at every depth.
    const definedFields = JSON.parse(JSON.stringify(spec))
    const manifest = { apiVersion: getApiVersion(kind), kind, metadata, spec: definedFields }
    this.#generated.set(`${kind}/${name}`, { manifest, source })

    const selectsByHostname = JSON.stringify(definedFields.nodeSelectors ?? []).includes(HOSTNAME_LABEL)
    if (selectsByHostname) {
      this.reviewInput(
        `${kind} ${name} selects nodes by ${HOSTNAME_LABEL}; use a label that a replacement node has too`,
      )
    }
    return name
  }

  /** Adds the IPAddressPools that have addresses left. Advertisements can refer to `pools` afterwards. */
  addPools(): void {
    this.pools = this.pools
      .filter(({ ranges }) => ranges.length > 0)
      .map((pool) => ({ ...pool, name: this.add('IPAddressPool', pool.name, pool.source, buildPoolSpec(pool)) }))
  }

  /** Returns the spec.passwordSecret of a BGPPeer, and says how to create that Secret. */
  referToPasswordSecret(field: SourceField, name: string): Readonly<{ name: string }> {
    const command = `kubectl create secret generic ${name} -n ${this.input.namespace} --type=kubernetes.io/basic-auth --from-file=password=FILE`
    this.review(field, `the BGP password is not copied; write it to a file and run: ${command}`)
    return { name }
  }

  /** Names a setting that is lost. */
  drop(field: SourceField, message: string): void {
    field.skip()
    this.#addNote('noEquivalent', message, field)
  }

  /** Names each nested field that no translator has read. */
  dropUnread(field: SourceField): void {
    for (const unread of field.listUnread()) this.drop(unread, 'this field is not translated')
  }

  /** Adds a note about a field. */
  review(field: SourceField, message: string): void {
    this.#addNote('review', message, field)
  }

  /** Adds a note about the input as a whole. */
  reviewInput(message: string): void {
    this.#addNote('review', message)
  }

  #addNote(type: ImportNote['type'], message: string, field?: SourceField): void {
    const note = { type, object: field ? describeObject(field.object) : '', field: field?.path ?? '', message }

    // kube-vip's static Pods repeat their settings on each node, so only the first one is named.
    const objectKey = field?.object.kind === 'Pod' ? 'Pod' : note.object
    const key = [type, objectKey, note.field, message].join('\0')
    if (!this.#notes.has(key)) this.#notes.set(key, note)
  }

  /** Returns how the old load balancer announces the load balancer addresses or the external IPs of a Service. */
  listOldProtocols(service: Service, addresses: OldAnnouncement['addresses']): ReadonlySet<Protocol | null> {
    const hasNode = ({ nodes }: OldAnnouncement): boolean =>
      this.nodes.length === 0 || this.nodes.some(({ metadata }) => matchesAnySelector(nodes, metadata.labels))
    const found = this.oldAnnouncements.filter(
      (announcement) => announcement.addresses === addresses && announcement.selects(service),
    )
    return new Set(found.filter(hasNode).map(({ protocol }) => protocol))
  }

  /** Returns the field from which a generated object was translated. */
  findSource(kind: string, name: string): SourceField | undefined {
    return this.#generated.get(`${kind}/${name}`)?.source
  }

  listManifests(): readonly Manifest[] {
    const manifests = Array.from(this.#generated.values(), ({ manifest }) => manifest)
    const getKindRank = ({ kind }: Manifest) => KIND_ORDER.indexOf(kind)
    return manifests.toSorted(
      (a, b) => getKindRank(a) - getKindRank(b) || compareStrings(a.metadata.name, b.metadata.name),
    )
  }

  listNotes(): readonly ImportNote[] {
    return [...this.#notes].toSorted(([a], [b]) => compareStrings(a, b)).map(([, note]) => note)
  }
}

function describeObject({ kind, metadata: { namespace, name } }: KubeObject): string {
  return namespace === '' || kind.startsWith('Cilium') ? `${kind} ${name}` : `${kind} ${namespace}/${name}`
}

/** Returns spec.ipAddressPools for an advertisement, or undefined (all pools) if the input has none. */
export function listPoolNames(pools: readonly PoolDraft[]): readonly string[] | undefined {
  return pools.length === 0 ? undefined : pools.map(({ name }) => name).toSorted()
}

/** Returns whether text is a plausible name of a Linux network interface, which has at most 15 bytes. */
export function isInterfaceName(text: string): boolean {
  return /^[\w.-]{1,15}$/.test(text)
}
