import type { Handlers } from '../wire/index.js'
import { groupAdminHandlers } from './admin-handlers.js'
import { classicHandlers } from './classic-handlers.js'
import { consumerHandlers } from './consumer-handlers.js'
import type { GroupCoordinator } from './coordinator.js'

export { GroupCoordinator } from './coordinator.js'
export { startExpiry } from './expiry.js'

export const groupHandlers = (coordinator: GroupCoordinator): Handlers => ({
  ...classicHandlers(coordinator),
  ...consumerHandlers(coordinator),
  ...groupAdminHandlers(coordinator),
})
