// For the simulations of other packages, in which a `#core` name does not resolve.

export { GroupAssignment } from '#core/cursor/rebalance.js'
