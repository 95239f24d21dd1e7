// SPDX-License-Identifier: Apache-2.0
import { randomInt } from 'node:crypto'

/** Returns a cryptographically secure random number in [0, 1), used for BFD mesh keys and BFD discriminators. */
export function generateSecureRandom(): number {
  return randomInt(2 ** 47) / 2 ** 47
}
