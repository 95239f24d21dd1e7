// SPDX-License-Identifier: Apache-2.0
/**
 * Warnings about addresses of our pools that a Service uses without having them from us. kube-proxy sends traffic for
 * an address to every Service that has it in spec.externalIPs or in its status, whatever the ledger says.
 *
 *  the Service has an address of a pool              and                                       so it hears
 *  in spec.externalIPs, but not in its status        nothing will give it the address          externalIPIgnored
 *  in its status                                     another one has it in spec.externalIPs    addressUsedTwice
 *  in its status                                     so has another one, and only one from us  addressUsedTwice
 *  in its status, from another program               it is reserved or retained for others     addressNotOwned
 */

import { parseIp } from '../lib/ip.ts'
import { describeLimit, findTruncated } from '../lib/object-limits.ts'
import type { Pool } from '../model/pool.ts'
import { classOf, type Service } from '../model/service.ts'
import { describeService } from '../model/tenancy.ts'
import { AddressLists, addressesIn, addressesOf } from './address-lists.ts'
import type { Ledger } from './ledger.ts'
import { isStatusIgnored } from './promised.ts'
import { isOpen, requestOf } from './request.ts'
import { type ServiceEvent, warning } from './review.ts'

/** Reasons of the events, and codes of the same warnings of `check`. */
export const CLASH_CODES = ['externalIPIgnored', 'addressUsedTwice', 'addressNotOwned'] as const

/** `isForeign`: a LoadBalancer of a class that is not ours. */
export type Party = Readonly<{ service: Service; isForeign: boolean }>

const BEYOND_LIMIT = 'no speaker announces the Service, and its later addresses may be allocated to other Services'

export class Clashes {
  readonly #ledger: Ledger
  readonly #describe: typeof describeService
  /** The addresses in spec.externalIPs that are not in the status of the same Service. */
  readonly #external = new AddressLists()

  /** `describe` words the other Service of a clash. Only output for administrators may name one of another namespace. */
  constructor(ledger: Ledger, describe = describeService) {
    this.#ledger = ledger
    this.#describe = describe
  }

  /** Takes the latest version of a Service. Returns the addresses that it is the first to have only as externalIPs. */
  note(service: Service): readonly string[] {
    return this.#external.set(service.key, onlyExternal(service)).added
  }

  forget(key: string): void {
    this.#external.set(key, [])
  }

  /** At most one warning of each reason. Call `note` for all Services first. */
  warningsOf(party: Party): readonly ServiceEvent[] {
    const { service } = party
    const [ignored] = onlyExternal(service).flatMap((address) => this.#whyIgnored(address, party) ?? [])
    const [twice] = addressesOf(service).flatMap((address) => this.#whoElse(address, party) ?? [])
    const notOwned = explainNotOwned(this.#ledger, service)
    const truncated = party.isForeign && findTruncated(service, 'status.loadBalancer.ingress')
    return [
      ...(notOwned === null ? [] : [warning('addressNotOwned', notOwned)]),
      ...(truncated ? [warning('objectTooLarge', `${describeLimit(truncated)}; ${BEYOND_LIMIT}`)] : []),
      ...(ignored === undefined ? [] : [warning('externalIPIgnored', ignored)]),
      ...(twice === undefined ? [] : [warning('addressUsedTwice', twice)]),
    ]
  }

  /** Null: the address is in no pool, or it is a request, whose refusal has an event of its own. */
  #whyIgnored(address: string, { service, isForeign }: Party): string | null {
    const pool = this.#poolOf(address)
    if (!pool) return null
    const found = `${address} in spec.externalIPs belongs to pool ${pool.name}, and is neither kept nor announced for this Service`
    const cures = [
      ...(service.type === 'LoadBalancer' ? [] : ['give the Service the type LoadBalancer']),
      ...(isForeign ? [`let this load balancer handle Services with ${classOf(service)} (--lb-class)`] : []),
      ...(isOpen(requestOf(service).wanted) ? [] : ['remove its request for another address']),
      ...(pool.allowExternalIps ? [] : [permit(pool)]),
    ]
    return cures.length === 0 ? null : `${found}; to permit it, ${cures.join(', and ')}`
  }

  #whoElse(address: string, { service: { key }, isForeign }: Party): string | null {
    const [holder] = isForeign ? this.#ledger.holdersOf(address) : [this.#ledger.reserverOf(address, key)]
    const other = holder ?? this.#external.first(address, key)
    const pool = this.#poolOf(address)
    if (other === undefined || !pool) return null
    const [where, or] = holder === undefined ? ['spec.externalIPs', leaveIt(pool)] : ['its status', '']
    return `${this.#describe(key, other)} has ${address} in ${where}, too, and may get traffic of this Service; give one of the two another address${or}`
  }

  #poolOf(address: string): Pool | undefined {
    const ip = parseIp(address)
    return ip && this.#ledger.poolAt(ip)
  }
}

/** Says why an address that another program wrote into the status does not count; null if all do. It does not name the owner. */
export function explainNotOwned(ledger: Ledger, service: Service): string | null {
  const address = addressesOf(service).find((one) => isStatusIgnored(ledger, service.key, one))
  if (address === undefined) return null
  return `${address} in the status is reserved or kept for another Service, so speakers do not announce it for this one; choose another address`
}

function onlyExternal(service: Service): readonly string[] {
  if (service.externalIps.length === 0) return service.externalIps
  const held = addressesOf(service)
  return addressesIn(service.externalIps).filter((address) => !held.includes(address))
}

function permit({ name }: Pool): string {
  return `set spec.allowExternalIPs: true in IPAddressPool ${name}`
}

function leaveIt(pool: Pool): string {
  return pool.allowExternalIps ? '' : `. To permit such requests, ${permit(pool)}`
}
