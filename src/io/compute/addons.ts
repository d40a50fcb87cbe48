// The native addons, each loaded on first use. They are resolved at run time from the location of
// this code, so a bundler leaves them out, and a bundle finds them in a node_modules beside it.

import nodeModule from 'node:module'
import type NodeZlib from 'node:zlib'
import type * as Crc32 from '@node-rs/crc32'
import type * as Xxhash from '@node-rs/xxhash'
import type * as Zstd from '@toondepauw/node-zstd'
import type * as Lz4 from 'lz4-napi'
import type * as Snappy from 'snappy'
import { EastGuardError, messageOf } from '../../base/errors.ts'

// A bundler that writes CommonJS leaves `import.meta` empty.
const require = nodeModule.createRequire(import.meta.url ?? __filename)

/** webpack replaces this name with the `require` of the bundle. Elsewhere it is not defined. */
declare const __non_webpack_require__: NodeJS.Require

export interface Addon<Exports> {
  /** Throws ADDON_MISSING. */
  get(): Exports
  find(): Exports | undefined
}

/** Each spells out the package's name, so that tools which trace a program's files copy the addon. */
interface Loaders<Exports> {
  readonly own: () => Exports
  readonly webpack: () => Exports
}

export const crc32Addon: Addon<typeof Crc32> = addon('@node-rs/crc32', 'CRC32C', {
  own: () => require('@node-rs/crc32'),
  webpack: () => __non_webpack_require__('@node-rs/crc32'),
})
export const xxhashAddon: Addon<typeof Xxhash> = addon('@node-rs/xxhash', 'xxHash', {
  own: () => require('@node-rs/xxhash'),
  webpack: () => __non_webpack_require__('@node-rs/xxhash'),
})
export const lz4Addon: Addon<typeof Lz4> = addon('lz4-napi', 'lz4', {
  own: () => require('lz4-napi'),
  webpack: () => __non_webpack_require__('lz4-napi'),
})
export const snappyAddon: Addon<typeof Snappy> = addon('snappy', 'snappy', {
  own: () => require('snappy'),
  webpack: () => __non_webpack_require__('snappy'),
})
export const zstdAddon: Addon<typeof Zstd> = addon('@toondepauw/node-zstd', 'zstd', {
  own: () => require('@toondepauw/node-zstd'),
  webpack: () => __non_webpack_require__('@toondepauw/node-zstd'),
})

let loadedZlib: typeof NodeZlib | undefined

export function zlib(): typeof NodeZlib {
  loadedZlib ??= require('node:zlib') as typeof NodeZlib
  return loadedZlib
}

/**
 * `find` does not repeat a failed load, because each attempt searches the file system. A failed
 * `get` allows another, because its cause may pass, as a lack of file descriptors does.
 */
function addon<Exports>(name: string, purpose: string, loaders: Loaders<Exports>): Addon<Exports> {
  let outcome: { readonly exports?: Exports; readonly cause?: unknown } | undefined
  const find = (): Exports | undefined => {
    try {
      outcome ??= { exports: load(loaders) }
    } catch (cause) {
      outcome = { cause }
    }
    return outcome.exports
  }
  return {
    find,
    get() {
      const found = find()
      if (found !== undefined) return found
      const cause = outcome?.cause
      outcome = undefined
      const [reason] = messageOf(cause).split('\n')
      const message = `${purpose} needs a native addon that cannot be loaded (${reason}): run \`npm install ${name}\` where the program runs`
      throw new EastGuardError('ADDON_MISSING', message, { cause, detail: { package: name } })
    },
  }
}

/**
 * webpack replaces `import.meta.url` with this file's path at the time of the build. That path comes
 * second: it is gone once the bundle is deployed, but is needed if addons are not hoisted, as with pnpm.
 */
function load<Exports>({ own, webpack }: Loaders<Exports>): Exports {
  if (typeof __non_webpack_require__ !== 'function') return own()
  try {
    return webpack()
  } catch (error) {
    try {
      return own()
    } catch {
      throw error
    }
  }
}
