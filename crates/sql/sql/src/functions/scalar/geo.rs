//! `GEO_DISTANCE`

use super::super::{Call, Fault, Function};
use crate::types::Value;

/// The earth's radius, as in ksqlDB.
const KILOMETRES: f64 = 6371.0;
const MILES: f64 = 3959.0;

pub(super) const ALL: &[Function] = &[Function {
    name: "GEO_DISTANCE",
    help: "Returns the distance between two points on Earth, each given as latitude and longitude in degrees. The result is \
           in kilometers, or in miles if the fifth argument is 'MILES'.",
    signatures: &[
        "(DOUBLE, DOUBLE, DOUBLE, DOUBLE) DOUBLE",
        "(DOUBLE, DOUBLE, DOUBLE, DOUBLE, VARCHAR) DOUBLE",
    ],
    examples: &[
        ("ROUND(GEO_DISTANCE(37.4, -122.1, 51.5, -0.1))", "8638"),
        ("ROUND(GEO_DISTANCE(37.4, -122.1, 51.5, -0.1, 'MILES'))", "5368"),
    ],
    call: Call::Lenient(|values| {
        let degrees: Option<Vec<f64>> = values[..4].iter().map(Value::as_double).collect();
        let Some(degrees) = degrees else { return Ok(Value::Null) };
        if let Some(latitude) = [degrees[0], degrees[2]].iter().find(|latitude| latitude.abs() > 90.0) {
            return Err(Fault::new(format!("{latitude} is not a latitude: expected -90 to 90")));
        }
        if let Some(longitude) = [degrees[1], degrees[3]].iter().find(|longitude| longitude.abs() > 180.0) {
            return Err(Fault::new(format!("{longitude} is not a longitude: expected -180 to 180")));
        }
        let unit = values.get(4).and_then(Value::as_text).unwrap_or_default().trim().to_ascii_uppercase();
        let radius = match unit.as_str() {
            "" | "KM" | "KILOMETER" | "KILOMETERS" | "KILOMETRE" | "KILOMETRES" => KILOMETRES,
            "MI" | "MILE" | "MILES" => MILES,
            unit => return Err(Fault::new(format!("{unit} is not a unit of distance: use KM or MILES"))),
        };
        let [latitude, longitude, other_latitude, other_longitude] =
            std::array::from_fn(|index| degrees[index]);
        // Degrees are subtracted before they are converted, so that places near each other lose no digits.
        let half = |angle: f64| (angle.to_radians() / 2.0).sin().powi(2);
        let cosine = |angle: f64| angle.to_radians().cos();
        let haversine = half(other_latitude - latitude)
            + half(other_longitude - longitude) * cosine(latitude) * cosine(other_latitude);
        Ok(Value::Double(2.0 * radius * haversine.sqrt().asin()))
    }),
}];
