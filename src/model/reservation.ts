// SPDX-License-Identifier: Apache-2.0
/**
 * AddressReservations: the one place that remembers who has or had an address (docs/dev/decisions/0025-addresses-that-stay.md).
 * An administrator's object has a spec, and is a `Reservation`. The controller's own has only a status, and is an `AddressNote`.
 */
import { formatIp, parseIp } from '../lib/ip.ts'
import { isNote, type KubeObject, refOf } from '../lib/object.ts'
import type { Problem } from '../lib/problem.ts'
import { type Fields, fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import { quote } from './wording.ts'

/** The annotation with which a Service binds a reservation. */
export const BINDS = 'ipam.metallb.io/reservation'

export type Reservation = Readonly<{
  name: string
  /** Milliseconds since 1970. Of two reservations of one address or for one Service, the older one counts. */
  createdMs: number
  /** '': the pool that has the addresses. */
  pool: string
  /** Canonical text; empty until the controller has chosen addresses of `pool`. */
  addresses: readonly string[]
  namespaces: readonly string[]
  /** The Service that gets the addresses without an annotation; '': none. */
  service: string
  /** The Service that gives them up for that one; '': none. */
  takeFrom: string
  /** status.movedFrom and status.movedTo: the two Services of the last completed move, which never runs again. */
  movedFrom: string
  movedTo: string
  /** status.boundServices: the Services that got the addresses through this reservation, and still refer to it. */
  boundServices: readonly string[]
  /** What is wrong with the object by itself. Its addresses stay reserved, and no Service gets them. */
  flaw: Readonly<{ field: string; message: string }> | null
}>

/** The addresses that a Service has or had. */
export type AddressNote = Readonly<{
  service: string
  addresses: readonly string[]
  /** `InUse`: the Service has them. `Kept`: they wait for it. `Remembered`: it gets them again if they are still free. */
  state: 'InUse' | 'Kept' | 'Remembered'
  /** When the state began, in milliseconds since 1970. */
  sinceMs: number
  keepMs: number
  /** The terms on which it shares them (ipam/sharing.ts); all empty if it does not. */
  sharingKey: string
  backendKey: string
  ports: readonly string[]
}>

const SERVICE_KEY = /^[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/

/** The name of the object with the note about a Service (`namespace/name`). */
export function noteName(service: string): string {
  return `service.${service.replace('/', '.')}`
}

/** Returns the namespace of a Service's key (`namespace/name`). */
export function parseNamespace(service: string): string {
  return service.slice(0, service.indexOf('/'))
}

/** The Service that a note of this name is about. */
export function serviceOfNote(name: string): string {
  return name.split('.').slice(1).join('/')
}

/** Reads an administrator's object. Addresses that the controller has chosen come from its status. */
export function parseReservation(object: KubeObject): Reservation {
  const { metadata, spec, status } = object
  const given = textsAt(spec, 'addresses')
  const addresses = canonical(given.length > 0 ? given : textsAt(status, 'addresses'))
  // The history is void when the administrator has replaced an address.
  const isAboutThese = textsAt(status, 'addresses').every((address) => addresses.includes(address))
  return {
    ...parseHistory(isAboutThese ? status : {}),
    name: metadata.name,
    createdMs: Date.parse(metadata.creationTimestamp ?? '') || 0,
    pool: textAt(spec, 'pool'),
    addresses,
    namespaces: textsAt(spec, 'namespaces'),
    service: textAt(spec, 'service'),
    takeFrom: textAt(spec, 'takeFrom'),
    flaw: flawOf(spec),
  }
}

/** The fields of a reservation's status that record what has already happened. */
export type ReservationHistory = Pick<Reservation, 'movedFrom' | 'movedTo' | 'boundServices'>

/** Parses the history fields of an AddressReservation's status. Missing fields are returned as empty. */
export function parseHistory(status: unknown): ReservationHistory {
  const [movedFrom, movedTo] = [textAt(status, 'movedFrom'), textAt(status, 'movedTo')]
  return { movedFrom, movedTo, boundServices: textsAt(status, 'boundServices') }
}

function wrongAt(field: string, message: string): Reservation['flaw'] {
  return { field: `spec.${field}`, message }
}

function flawOf(spec: unknown): Reservation['flaw'] {
  const given = textsAt(spec, 'addresses')
  const wrong = given.find((text) => !parseIp(text))
  if (wrong !== undefined) return wrongAt('addresses', `${quote(wrong)} is no IP address; write it as 192.0.2.10`)
  if (new Set(given.map((text) => parseIp(text)?.family)).size < given.length)
    return wrongAt('addresses', 'two addresses are of the same family; write one address, or one of each family')
  if (given.length === 0 && textAt(spec, 'pool') === '')
    return wrongAt('addresses', 'nothing is reserved; set spec.addresses or spec.pool')
  for (const field of ['service', 'takeFrom']) {
    const key = textAt(spec, field)
    if (key !== '' && !SERVICE_KEY.test(key))
      return wrongAt(field, `${quote(key)} names no Service; write NAMESPACE/NAME`)
  }
  const from = textAt(spec, 'takeFrom')
  if (from !== '' && (given.length === 0 || ['', from].includes(textAt(spec, 'service'))))
    return wrongAt('takeFrom', 'a move needs spec.addresses, and another Service in spec.service')
  return null
}

/** What is wrong with an AddressReservation by itself. `namespace` is where such objects count. */
export function reservationProblems(object: KubeObject, namespace: string): readonly Problem[] {
  const ref = refOf(object)
  const error = (code: string, field: string, message: string): Problem[] => [
    { severity: 'error', object: ref, field, code, message, transient: false },
  ]
  if (ref.namespace !== namespace)
    return error('wrongNamespace', 'metadata.namespace', `an ${ref.kind} only counts in ${namespace}; create it there`)
  if (!isNote(ref)) {
    const flaw = flawOf(object['spec'])
    return flaw ? error('invalidReservation', flaw.field, flaw.message) : []
  }
  if (object['spec'] === undefined) return []
  return error(
    'invalidReservation',
    'metadata.name',
    'names that begin with "service." are those of the controller; choose another',
  )
}

/** Reads the status of the controller's object of this name; null: it is no note. */
export function parseNote(name: string, status: unknown): AddressNote | null {
  const [service, state] = [serviceOfNote(name), textAt(status, 'state')]
  const [addresses, sinceMs] = [canonical(textsAt(status, 'addresses')), Date.parse(textAt(status, 'since'))]
  const keepSeconds = fieldAt(status, 'keepSeconds')
  if (state !== 'InUse' && state !== 'Kept' && state !== 'Remembered') return null
  if (!SERVICE_KEY.test(service) || addresses.length === 0 || !(sinceMs >= 0 && sinceMs < LATEST_MS)) return null
  return {
    service,
    addresses,
    state,
    sinceMs,
    keepMs: typeof keepSeconds === 'number' && keepSeconds > 0 ? Math.min(keepSeconds * 1000, LATEST_MS) : 0,
    sharingKey: textAt(status, 'sharingKey'),
    backendKey: textAt(status, 'backends'),
    ports: textsAt(status, 'ports'),
  }
}

/** Later than any real time, and longer than any keepFor. The sum of two is still a date. */
const LATEST_MS = 1e14

/** The status that `parseNote` reads. */
export function statusOfNote(note: AddressNote): Fields {
  const { service, addresses, state, sinceMs, keepMs, sharingKey, backendKey, ports } = note
  return {
    addresses,
    service,
    state,
    since: new Date(sinceMs).toISOString(),
    message: state === 'Kept' ? `until ${untilOf(note)}` : '',
    keepSeconds: keepMs / 1000,
    sharingKey,
    backends: backendKey,
    ports,
  }
}

/** When a kept address becomes free, in RFC 3339 and whole seconds. */
export function untilOf({ sinceMs, keepMs }: AddressNote): string {
  return new Date(sinceMs + keepMs).toISOString().replace(/\.\d+/, '')
}

function textsAt(section: unknown, field: string): readonly string[] {
  return listAt(section, field).filter((entry) => typeof entry === 'string')
}

/** The first valid address of each family, IPv4 first. */
function canonical(texts: readonly string[]): readonly string[] {
  const ips = texts.flatMap((text) => parseIp(text) ?? [])
  return ['ipv4', 'ipv6'].flatMap((wanted) => ips.find(({ family }) => family === wanted) ?? []).map(formatIp)
}
