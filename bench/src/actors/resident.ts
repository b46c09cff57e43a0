import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Resident, ResidentRequest } from './resident.process.js'

const PROCESS = fileURLToPath(new URL('./resident.process.js', import.meta.url))

/** Measures in a separate process. */
export async function residentOf(request: ResidentRequest): Promise<Resident> {
  const child = fork(PROCESS, [JSON.stringify(request)], { execArgv: ['--expose-gc'] })
  try {
    const [message] = await Promise.race([
      once(child, 'message'),
      once(child, 'exit').then(([code]) => {
        throw new Error(`the process that holds ${request.what} exited with code ${code}`)
      }),
    ])
    return message as Resident
  } finally {
    child.kill()
  }
}
