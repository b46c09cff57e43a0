import type { Machine } from '../results.js'
import type { Figures } from './running-cluster.js'
export interface ClusterResults {
  machine: Machine
  seconds: number
  rounds: Record<string, Figures[]>
  failures: Record<string, string>
}
export const pageOf = (_results: ClusterResults): string => ''
