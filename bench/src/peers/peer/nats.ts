import type { SetUpTools } from '../set-up/tools.js'

export const VERSION = '2.15.4'

/** Builds `bin/nats-server` for the comparison of clusters, and returns its folder. */
export function prepareNats(tools: SetUpTools): Promise<string> {
  return tools.prepared('nats', async (cwd) => {
    const environment = { GOFLAGS: '-mod=readonly' }
    await tools.run('go', ['build', '-o', 'bin/', 'github.com/nats-io/nats-server/v2'], { cwd, environment })
  })
}
