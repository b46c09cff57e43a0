// The parts of zod that are needed to validate the options. The build bundles them into this module (scripts/build/bundle.mjs), because the
// full library takes a tenth of a second to load.
export { array, boolean, custom, enum, number, type output, strictObject, string, union, type ZodType } from 'zod'
