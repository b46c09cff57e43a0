// The parts of zod that this package uses. Only these are bundled.
export { array, boolean, custom, enum, number, type output, strictObject, string, union, type ZodType } from 'zod'
