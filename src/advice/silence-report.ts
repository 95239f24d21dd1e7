// SPDX-License-Identifier: Apache-2.0
/**
 * Why no node announces a Service, as a speaker writes it and the leader reads it. The sentence has placeholders, so that
 * thousands of Services share it:
 *
 *   metallb.io/unannounced   default/web, shop/cart: noEndpoints <service> has no endpoint that can serve
 */
import type { AnnouncedService } from '../model/service.ts'
import { SILENCE_REASONS } from '../plan/silence.ts'
import { UNANNOUNCED_REASONS, type Unannounced } from '../plan/unannounced.ts'

/** The code of the conditions (paged-conditions.ts). */
export const UNANNOUNCED = 'unannounced'

const REASONS = [...SILENCE_REASONS, ...UNANNOUNCED_REASONS]

type Named = Pick<AnnouncedService, 'key' | 'ingress'>

/** The sentence for the list. */
export function silenceText({ reason, message }: Unannounced, service: Named): string {
  return `${reason} ${message.replaceAll(service.key, '<service>').replaceAll(addressOf(service), '<address>')}`
}

/** Reads such a sentence; null for one with an unknown reason. */
export function readSilence(text: string, service: Named): Unannounced | null {
  const reason = REASONS.find((one) => text.startsWith(`${one} `))
  if (!reason) return null
  const words = { '<service>': service.key, '<address>': addressOf(service) }
  const message = text
    .slice(reason.length + 1)
    .replaceAll(/<service>|<address>/g, (word) => words[word === '<service>' ? word : '<address>'])
  return { reason, message }
}

function addressOf({ ingress }: Named): string {
  return ingress[0]?.ip || '<address>'
}
