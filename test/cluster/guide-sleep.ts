// SPDX-License-Identifier: Apache-2.0
/** Replaces `sleep` in the guides' shell scripts, so that a test controls how long they wait. */
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readText } from '../../lab/read-text.ts'

export type Sleep = Readonly<{
  /** Directory that contains the fake `sleep`. Put it first in PATH. */
  directory: string
  /** Returns the number of short sleeps so far. */
  asked(): number
  /** Reports whether the script has started its 30 s sleep with this 1-based index. */
  begun(at: number): boolean
  end(at: number): void
}>

/**
 * Writes a fake `sleep` into the existing `directory`. The scripts use `sleep 30` to wait until a change has taken
 * effect, so that call blocks until the test ends it. Other sleeps, of which one follows each request of the script,
 * take their real time.
 */
export function makeSleep(directory: string): Sleep {
  const file = (name: string, at: number) => join(directory, `${name}-${at}`)
  const program = `#!/bin/sh
[ "$1" = 30 ] || { echo >> "${directory}/asked"; exec /bin/sleep "$1"; }
at=1; while [ -e "${directory}/begun-$at" ]; do at=$((at + 1)); done
: > "${directory}/begun-$at"
while [ ! -e "${directory}/end-$at" ]; do /bin/sleep 0.05; done
`
  writeFileSync(join(directory, 'sleep'), program)
  chmodSync(join(directory, 'sleep'), 0o755)
  return {
    directory,
    asked: () => (readText(join(directory, 'asked')) ?? '').length,
    begun: (at) => existsSync(file('begun', at)),
    end: (at) => writeFileSync(file('end', at), ''),
  }
}
