export default ({ at }) => `counted ${at.getTime()}`
