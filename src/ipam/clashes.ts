// SPDX-License-Identifier: Apache-2.0
/**
 * Detects Services that use a pool address that this controller did not allocate to them. kube-proxy forwards traffic
 * for an address to every Service that lists it in spec.externalIPs or in its status, regardless of the allocation
 * table.
 *
 *   the Service has a pool address            and                                                   warning
 *   in spec.externalIPs, not in its status    it will not be allocated the address                  externalIPIgnored
 *   in its status                             another Service has it in spec.externalIPs            duplicateAddress
 *   in its status                             so does another Service; only one was allocated it    duplicateAddress
 *   in its status, from another controller    it is reserved or retained for another Service        addressNotOwned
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

/** Event reasons of address conflict warnings. The `check` command uses the same strings as problem codes. */
export const CLASH_CODES = ['externalIPIgnored', 'addressUsedTwice', 'addressNotOwned'] as const

/**
 * A Service that is checked for address conflicts. `isForeign` marks a LoadBalancer of a class that this controller
 * does not handle.
 */
export type Party = Readonly<{ service: Service; isForeign: boolean }>

const BEYOND_LIMIT = 'no speaker announces the Service, and its later addresses may be allocated to other Services'

/** Computes warning events for Services whose spec.externalIPs or status conflict with the allocation table. */
export class Clashes {
  readonly #ledger: Ledger
  readonly #describe: typeof describeService
  /** The addresses in spec.externalIPs that are not in the status of the same Service. */
  readonly #external = new AddressLists()

  /**
   * Creates a checker. `describe` formats the other Service in a conflict. Only output for administrators may name a
   * Service in another namespace.
   */
  constructor(ledger: Ledger, describe = describeService) {
    this.#ledger = ledger
    this.#describe = describe
  }

  /**
   * Records the latest version of a Service. Returns the addresses that it is the first Service to list only in
   * spec.externalIPs.
   */
  note(service: Service): readonly string[] {
    return this.#external.set(service.key, onlyExternal(service)).added
  }

  forget(key: string): void {
    this.#external.set(key, [])
  }

  /**
   * Returns the address conflict warnings for a Service, at most one per reason. Call `observe` for all Services first.
   */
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

  /**
   * Returns why an address in spec.externalIPs is ignored. Returns null if the address is in no pool, or if it is
   * treated as a request, whose failure has a separate event.
   */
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

/**
 * Returns why an address that another controller wrote into the Service's status is ignored, or null if none is. The
 * message does not name the owner of the address.
 */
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
