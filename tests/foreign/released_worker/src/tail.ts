export { default } from "watershed-client/tail";
