// SPDX-License-Identifier: Apache-2.0
import manifest from '../../package.json' with { type: 'json' }

/** The release version. It is defined only in package.json and copied into the bundle. */
export const VERSION: string = manifest.version
