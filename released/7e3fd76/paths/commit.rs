use commit::{id as _, version as _};
