import { exercise } from '../../exercise.cjs'
import { getLog } from '../../log.mjs'

export async function GET() {
  const { walrus, counters } = await getLog()
  return new Response(await exercise(walrus, counters))
}
