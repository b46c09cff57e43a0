const LOOPBACK = /^(localhost|::1|127(\.\d{1,3}){3})$/

/** Whether only this host can reach a listener at `host`. Any other name counts as public, whatever it resolves to now. */
export const isLoopback = (host: string): boolean => LOOPBACK.test(host)
