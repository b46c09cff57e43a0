import { isWalrusError, requireNoNodeFolder, verifyLog } from '@walrus-log/core'
import { trimStoppedNode } from '#cluster/node/trim-stopped.js'
import type { World, WorldNode } from '../world/world.js'

// The commands that operators run on the folder of a stopped node.

/** Only one process uses each simulated disk. */
export const NO_LOCK = () => ({ release() {} })

const folderOf = ({ id }: WorldNode): string => `/data/node-${id}`

/** Runs `walrus trim`. */
export function trim(node: WorldNode, topic: string, before: 'end' | number = 'end', partition?: number) {
  return trimStoppedNode({ fs: node.disk, lock: NO_LOCK }, { directory: folderOf(node), topic, before, partition })
}

/** Runs `walrus trim --before end`. Returns false if the trim is refused, as it is for journal and entity topics. */
export function trimByHand(world: World, node: WorldNode, topic: string): boolean {
  try {
    trim(node, topic)
    world.say(`${topic} is trimmed on node ${node.id}`)
    return true
  } catch (error) {
    if (!isWalrusError(error) || !['INVALID_ARGUMENT', 'UNKNOWN_TOPIC'].includes(error.code)) throw error
    world.say(`${topic} is not trimmed on node ${node.id}: ${error.message}`)
    return false
  }
}

/** Runs `walrus verify`, and returns its findings. */
export function verifyByHand(world: World, node: WorldNode): string[] {
  const reports = [...verifyLog({ fs: node.disk, directory: folderOf(node), nowMs: Math.floor(world.clock.nowMs()) })]
  const findings = reports.flatMap((report) => [report, ...report.partitions]).flatMap(({ findings }) => findings)
  return findings.map(({ file, what }) => `${file}: ${what}`)
}

/** Whether the folder fails the initial check of `Walrus.open` and of every command that writes. */
export function isRefusedAsLog(node: WorldNode): boolean {
  try {
    requireNoNodeFolder(node.disk, folderOf(node))
    return false
  } catch (error) {
    if (!isWalrusError(error)) throw error
    return true
  }
}
