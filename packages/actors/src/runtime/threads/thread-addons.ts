// Notices the native addons that the application's code loads into this thread.

import { createRequire } from 'node:module'
import { WalrusError } from '@walrus-log/core'
import { ADDON_AT, ADDON_BARRED, ADDON_LOADED, ADDON_NONE } from '../thread-fence.js'

/** The package's own addons, which it calls only synchronously. */
const OWN_ADDON = /msgpackr-extract|fs-native-extensions|crc32|rolldown/

let hasLoaded = false
let isWatching = false

/** Preloads run before `watchAddons`, and only the module cache shows their addons. */
export const hasAddon = (): boolean =>
  hasLoaded ||
  Object.keys(createRequire(process.execPath).cache).some((file) => file.endsWith('.node') && !OWN_ADDON.test(file))

/** Shows the first addon in the words of `thread-fence.ts`, and then calls `onFirst`. Call this before the application's code runs. Later calls do nothing. */
export function watchAddons(words: Int32Array, onFirst?: () => void): void {
  if (isWatching) return
  isWatching = true
  const admit = (): boolean => {
    if (hasLoaded) return true
    if (Atomics.compareExchange(words, ADDON_AT, ADDON_NONE, ADDON_LOADED) === ADDON_BARRED) return false
    hasLoaded = true
    onFirst?.()
    return true
  }
  if (hasAddon()) admit()
  // `require`, `import` and the loaders of addons all end here.
  const { dlopen } = process
  process.dlopen = (...args) => {
    if (!OWN_ADDON.test(args[1]) && !admit()) throw new WalrusError('CLOSED', 'this thread is being terminated')
    return dlopen.apply(process, args)
  }
}
