import { createRequire } from 'node:module'
import { getLog } from './log.mjs'

const { exercise } = createRequire(import.meta.url)('./exercise.cjs')

export async function GET() {
  const { walrus, counters } = await getLog()
  return exercise(walrus, counters)
}
