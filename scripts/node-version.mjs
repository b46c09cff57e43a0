// The one message for a Node that is older than `engines` allows. The scripts and the built package both give it.

import { readFileSync } from 'node:fs'

const { engines } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))

/** Such as `26.15`. @type {string} */
export const NODE_MIN = engines.node.replace('>=', '')

/**
 * Returns undefined if this runtime will do. The build copies this function's text into the package, so it uses nothing around it.
 *
 * @param {string} oldest
 */
export function nodeRefusal(oldest) {
  const { node, bun, deno } = process.versions
  const [major, minor] = node.split('.').map(Number)
  const [majorMin, minorMin = 0] = oldest.split('.').map(Number)
  if (bun || deno || (major - majorMin || minor - minorMin) >= 0) return undefined
  return `Walrus needs Node ${oldest} or newer, but this is Node ${node}; upgrade Node`
}
