export const verb: string = 'counted'
