// SPDX-License-Identifier: Apache-2.0
/** Replaces `sleep` in the guides' shell scripts, so that a test controls how long they wait. */
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readFileIfExists } from '../../../framework/netns/read-file-if-exists.ts'

export type FakeSleep = Readonly<{
  /** Directory that contains the fake `sleep`. Put it first in PATH. */
  directory: string
  /** Returns the number of short sleeps so far. */
  countShortSleeps(): number
  /** Reports whether the script has started its 30 s sleep with this 1-based index. */
  hasLongSleepStarted(index: number): boolean
  endLongSleep(index: number): void
}>

/**
 * Writes a fake `sleep` into the existing `directory`. The scripts use `sleep 30` to wait until a change has taken
 * effect, so that call blocks until the test ends it. Other sleeps, of which one follows each request of the script,
 * take their real time.
 */
export function createFakeSleep(directory: string): FakeSleep {
  const file = (name: string, index: number) => join(directory, `${name}-${index}`)
  const script = `#!/bin/sh
[ "$1" = 30 ] || { echo >> "${directory}/asked"; exec /bin/sleep "$1"; }
at=1; while [ -e "${directory}/begun-$at" ]; do at=$((at + 1)); done
: > "${directory}/begun-$at"
while [ ! -e "${directory}/end-$at" ]; do /bin/sleep 0.05; done
`
  writeFileSync(join(directory, 'sleep'), script)
  chmodSync(join(directory, 'sleep'), 0o755)
  return {
    directory,
    countShortSleeps: () => (readFileIfExists(join(directory, 'asked')) ?? '').length,
    hasLongSleepStarted: (index) => existsSync(file('begun', index)),
    endLongSleep: (index) => writeFileSync(file('end', index), ''),
  }
}
