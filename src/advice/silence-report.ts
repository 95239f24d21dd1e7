// SPDX-License-Identifier: Apache-2.0
/**
 * Why no node announces a Service, as a speaker writes it and the leader reads it. The sentence has placeholders, so that
 * thousands of Services share it:
 *
 *   metallb.io/unannounced   default/web, shop/cart: noEndpoints <service> has no endpoint that can serve
 */
import { needsPermit } from '../model/fleet.ts'
import type { AnnouncedService } from '../model/service.ts'
import { SILENCE_REASONS } from '../plan/silence.ts'
import { isIntended, type Unannounced } from '../plan/unannounced.ts'

/** The code of the conditions (paged-conditions.ts). */
export const UNANNOUNCED = 'unannounced'

/** Those that speakers give. Only the leader may say `speakersForbidden`, whose command makes a namespace privileged. */
const REASONS = [...SILENCE_REASONS, 'speakerSilent'] as const

type Named = Pick<AnnouncedService, 'key' | 'ingress'>

/** The sentence for the list. */
export function silenceText({ reason, message }: Unannounced, service: Named): string {
  return `${reason} ${message.replaceAll(service.key, '<service>').replaceAll(addressOf(service), '<address>')}`
}

/** Reads such a sentence; null for a reason that no honest speaker gives for this Service. */
export function readSilence(text: string, service: AnnouncedService): Unannounced | null {
  const reason = REASONS.find((one) => text.startsWith(`${one} `))
  if (!reason || (isIntended(reason) && !needsPermit(service))) return null
  const words = { '<service>': service.key, '<address>': addressOf(service) }
  const message = text
    .slice(reason.length + 1)
    .replaceAll(/<service>|<address>/g, (word) => words[word === '<service>' ? word : '<address>'])
  return { reason, message }
}

function addressOf({ ingress }: Named): string {
  return ingress[0]?.ip || '<address>'
}
