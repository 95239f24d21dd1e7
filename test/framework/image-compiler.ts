// SPDX-License-Identifier: Apache-2.0
/** Verifies from an image's binaries which compiler has built them, and against which C library. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { join } from 'node:path'

/** The files that are compiled from our C sources. Only the -debug images have all of them. */
const COMPILED_FILES = [
  'nftables-agent',
  'usr/lib/metallb/metallb.node',
  'usr/lib/metallb/launcher',
  'usr/lib/metallb/tcpdump-shim.so',
]

function findInElf(path: string, option: string, pattern: RegExp): Set<string> {
  return new Set(execFileSync('readelf', ['--wide', option, path], { encoding: 'utf8' }).match(pattern))
}

/**
 * Asserts that GCC 16 has compiled all our C code in a -debug image, and that the image's glibc has every symbol
 * version that this code needs. `root` is the directory of the unpacked image, which may be of any architecture.
 */
export function assertBuiltWithGcc16(root: string): void {
  const [libc = assert.fail(`${root} has no libc.so.6`)] = globSync(join(root, 'lib/*/libc.so.6'))
  const offered = findInElf(libc, '--version-info', /GLIBC_[\w.]+/g)

  for (const file of COMPILED_FILES) {
    // Each compiler that contributes code leaves a string such as "GCC: (Debian 16.2.0-3) 16.2.0".
    const majorVersions = findInElf(join(root, file), '--string-dump=.comment', /(?<=GCC: \(.*\) )\d+/g)
    assert.deepEqual([...majorVersions], ['16'], `the compilers of ${file}`)

    const needed = findInElf(join(root, file), '--version-info', /GLIBC_[\w.]+/g)
    assert.deepEqual([...needed.difference(offered)], [], `the versions that ${file} needs, and the image lacks`)
  }
}
