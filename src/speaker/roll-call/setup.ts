// SPDX-License-Identifier: Apache-2.0
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { OpenRollCallSocket } from '../../net/roll-call-socket.ts'
import type { FailbackController } from '../standing/failback.ts'
import { holdDownWhenOutweighed } from './hold-down.ts'
import { RollCall, type RollCallOptions } from './roll-call.ts'
import type { SplitReporter } from './split-reporter.ts'

type RollCallSetupOptions = Omit<RollCallOptions, 'openSocket'> &
  Readonly<{ failback: FailbackController | null; split: SplitReporter; log: Log }>

/** Starts the roll call. Returns null, after a warning, if its socket cannot be opened. */
export function startRollCall(options: RollCallSetupOptions, openSocket: OpenRollCallSocket): RollCall | null {
  const { failback, split, log } = options

  try {
    const rollCall = new RollCall({ ...options, openSocket })
    rollCall.onChange((result) => split.update(result))
    if (failback) holdDownWhenOutweighed(rollCall, failback, options)
    return rollCall
  } catch (thrown) {
    if (!(thrown instanceof OperationalError)) throw thrown

    log.warn(`cannot take part in the roll call, so both sides of a partition would answer: ${thrown.message}`)
    return null
  }
}
