// @ts-check
import { runActorThread } from '#actors/system/threads/actor-thread.js'
import { makeStubKernel } from './transport-kernel.js'

runActorThread(makeStubKernel)
