// The sandboxed processor that BullMQ runs in the case `job-threads`.

import { compute } from './compute.js'

export default async ({ data }: { data: { steps: number } }): Promise<number> => compute(data.steps)
