// SPDX-License-Identifier: Apache-2.0
/**
 * Converts a BGPPeer between API versions without loss.
 *
 * v1beta1 is a subset of v1beta2, with the same field names and meanings. An annotation preserves the fields that
 * v1beta1 does not have. They are restored from it unless the v1beta1 object was changed to something that excludes
 * them: a user who sets `peerAddress` no longer means the `interface` that v1beta1 does not show. Unset timers stay
 * unset.
 *
 * The annotation is untrusted, so only fields of the right type are restored. Their values are validated like those of
 * any other BGPPeer.
 */
import { type Fields, fieldAt, fieldsOf, isRecord, listAt, parsedJson } from '../lib/unchecked.ts'
import type { BGPPeerSpec, BGPPeerV1Beta1Spec } from './resources.generated.ts'

export const PEER_V1BETA1 = 'metallb.io/v1beta1'
export const PEER_V1BETA2 = 'metallb.io/v1beta2'
export type PeerVersion = typeof PEER_V1BETA1 | typeof PEER_V1BETA2

/** Annotation in which a v1beta1 BGPPeer preserves the fields that only v1beta2 has, as the JSON form of `Kept`. */
export const CONVERSION_DATA = 'metallb.io/conversion-data'

/** Fields of a BGPPeer that the conversion needs. `spec` is untrusted. */
type PeerObject = Readonly<{
  apiVersion: string
  metadata: Readonly<{ annotations?: Readonly<Record<string, string>>; name?: unknown }>
  spec?: unknown
}>

type Shared = keyof BGPPeerV1Beta1Spec
type Only = Exclude<keyof BGPPeerSpec, Shared>

/**
 * Content of the conversion annotation. `conflictingFields` lists v1beta1 fields that were set together with a
 * preserved field that they exclude, so that such an object stays invalid.
 */
type Kept = Readonly<{ spec: Fields; rivals: readonly Shared[] }>

const text = (value: unknown) => typeof value === 'string'
const flag = (value: unknown) => typeof value === 'boolean'
const upTo = (most: number) => (value: unknown) =>
  Number.isInteger(value) && Number(value) >= 1 && Number(value) <= most

/** Validators for the fields that only v1beta2 has. Each returns whether the API server would accept the value. */
const CHECKS: Readonly<Record<Only, (value: unknown) => boolean>> = {
  connectTime: text,
  disableMP: flag,
  dualStackAddressFamily: flag,
  dynamicASN: (value) => value === 'internal' || value === 'external',
  enableGracefulRestart: flag,
  gracefulRestart: (value) =>
    isRecord(value) && flag(value['enabled']) && hasTexts(value, { except: ['enabled'], among: ['restartTime'] }),
  interface: text,
  localASN: upTo(2 ** 32 - 1),
  passive: flag,
  passwordSecret: (value) => isRecord(value) && hasTexts(value, { except: [], among: ['key', 'name', 'namespace'] }),
  ttlSecurityHops: upTo(254),
  vrf: text,
}
const ONLY_V1BETA2: ReadonlyMap<string, (value: unknown) => boolean> = new Map(Object.entries(CHECKS))

/** Pairs of a v1beta1 field and the v1beta2 field that is mutually exclusive with it. */
const RIVALS: readonly (readonly [Shared, Only])[] = [
  ['peerAddress', 'interface'],
  ['peerASN', 'dynamicASN'],
  ['password', 'passwordSecret'],
]

/**
 * Converts a BGPPeer to the given API version. Everything except `apiVersion`, `spec` and the conversion annotation is
 * unchanged.
 */
export function convertPeer<T extends PeerObject>(object: T, apiVersion: PeerVersion): T {
  if (object.apiVersion === apiVersion) return object
  const spec = isRecord(object.spec) ? object.spec : undefined
  const { [CONVERSION_DATA]: data, ...annotations } = object.metadata.annotations ?? {}
  if (apiVersion === PEER_V1BETA2) {
    const metadata = withAnnotations(object, annotations)
    return { ...object, apiVersion, metadata, ...(spec && { spec: raise(spec, readKept(data)) }) }
  }
  const kept = spec ? keep(spec) : null
  const all = kept === null ? annotations : { ...annotations, [CONVERSION_DATA]: JSON.stringify(kept) }
  const metadata = withAnnotations(object, all)
  return { ...object, apiVersion, metadata, ...(spec && { spec: lower(spec) }) }
}

/** Converts a spec to v1beta1. That version requires peerASN and peerAddress, so zero values stand for unset fields. */
function lower(spec: Fields): Fields {
  const shared = Object.entries(spec).filter(([key]) => !ONLY_V1BETA2.has(key))
  return { peerASN: 0, peerAddress: '', ...Object.fromEntries(shared) }
}

/**
 * Converts a spec to v1beta2 and restores the preserved fields. Zero values are dropped, because they mean unset and
 * v1beta2 rejects port 0.
 */
function raise(spec: Fields, { spec: kept, rivals }: Kept): Fields {
  const raised = without(spec, { peerASN: 0, peerAddress: '', peerPort: 0 })
  const excluded = RIVALS.filter(([shared]) => isSet(raised[shared]) && !rivals.includes(shared)).map(
    ([, only]) => only,
  )
  const restored = Object.entries(kept).filter(([key]) => !excluded.some((only) => only === key))
  return { ...raised, ...Object.fromEntries(restored) }
}

/**
 * Returns the fields that v1beta1 cannot express, or null if there are none. v1beta2 defaults are omitted, because the
 * API server sets them again.
 */
function keep(spec: Fields): Kept | null {
  const only = Object.entries(spec).filter(([key]) => ONLY_V1BETA2.has(key))
  const kept = without(Object.fromEntries(only), { disableMP: false, dualStackAddressFamily: false })
  if (Object.keys(kept).length === 0) return null
  const both = RIVALS.filter(([shared, rival]) => isSet(spec[shared]) && isSet(kept[rival]))
  return { spec: kept, rivals: both.map(([shared]) => shared) }
}

/** Parses the conversion annotation, ignoring invalid content. */
function readKept(data: string | undefined): Kept {
  const kept = parsedJson(data ?? '{}')
  const fields = Object.entries(fieldsOf(fieldAt(kept, 'spec'))).filter(([key, value]) =>
    ONLY_V1BETA2.get(key)?.(value),
  )
  const named = listAt(kept, 'rivals')
  const shared = RIVALS.map(([name]) => name).filter((name) => named.includes(name))
  return { spec: Object.fromEntries(fields), rivals: shared }
}

/**
 * Returns the object's metadata with these annotations. Does not add an empty map to an object that had no annotations.
 */
function withAnnotations({ metadata }: PeerObject, annotations: Readonly<Record<string, string>>) {
  if (metadata.annotations === undefined && Object.keys(annotations).length === 0) return metadata
  return { ...metadata, annotations }
}

function without(spec: Fields, values: Fields): Fields {
  const entries = Object.entries(spec).filter(([key, value]) => !Object.hasOwn(values, key) || values[key] !== value)
  return Object.fromEntries(entries)
}

function hasTexts(value: Fields, { except, among }: Readonly<Record<'except' | 'among', readonly string[]>>): boolean {
  const keys = Object.keys(value).filter((key) => !except.includes(key))
  return keys.every((key) => among.includes(key) && typeof value[key] === 'string')
}

const isSet = (value: unknown) => value !== undefined && value !== '' && value !== 0
